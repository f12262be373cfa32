rooms: [3, 2]
spread: true
volumes:
  - { home: b2, replicas: [a3, b1] }
watchdogMs: 30000
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 40000, fault: { kind: power-off, target: a1 } }
expect:
  - { atMs: 39000, fenced: [b], run: [a1] }
  - { atMs: 65000, fenced: [b, a1], run: [a2, a3] }
untilMs: 65000
repair: false
demo: no, because it has volumes of its own
