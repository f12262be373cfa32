rooms: [3, 2]
volumes:
  - { home: b1, replicas: [a1, b1] }
watchdogMs: 30000
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: leave, target: a2, backMs: 1000000 } }
  - { atMs: 80000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 92000, fenced: [b], run: [a1] }
untilMs: 92000
repair: false
demo: no, because it has volumes of its own
