rooms: [2, 2]
freezeMode: yes, because otherwise the node writes alone until its fence, and its VM needs use-replica
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b2, isOneWay: true } }
  - { atMs: 10000, fault: { kind: cut, from: b1, to: b2, isOneWay: true } }
expect:
  - { atMs: 90000, fenced: [b2], run: [a, b1] }
untilMs: 90000
repair: false
demo: no, because the times of the demo are too coarse for it
