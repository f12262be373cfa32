rooms: [2, 2]
volumes:
  - { home: a2, replicas: [a1, b1] }
  - { home: a1, replicas: [a1, b1] }
watchdogMs: null
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 50000, fault: { kind: rebuild, target: b1, isNodeLost: true } }
  - { atMs: 90000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 89000, fenced: [b1], run: [a], sameCopies: true }
  - { atMs: 102000, fenced: [b1, a], run: [b2] }
untilMs: 102000
repair: false
demo: no, because it has volumes of its own
