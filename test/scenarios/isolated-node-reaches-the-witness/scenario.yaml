rooms: [2, 2]
freezeMode: yes, because otherwise the node writes alone until its fence, and its VM needs use-replica
steps:
  - { atMs: 10000, fault: { kind: cut, from: a2, to: a } }
  - { atMs: 10000, fault: { kind: cut, from: a2, to: b } }
  - { atMs: 10000, fault: { kind: cut, from: a2, to: api } }
expect:
  - { atMs: 90000, fenced: [a2], run: [a1, b] }
untilMs: 90000
repair: false
demo: no, because the times of the demo are too coarse for it
