rooms: [1, 1]
volumes:
  - { home: b1, replicas: [a1, b1] }
singleNodeVms: [0]
array: [b1]
freezeMode: yes, because only then has the disk a proof of its own
steps:
  - { atMs: 5000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 25000, fenced: [b], run: [a], runOnArray: [] }
untilMs: 25000
repair: false
demo: no, because it has no storage array
