rooms: [3, 4]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 120000, fenced: [b], run: [a] }
untilMs: 120000
repair: false
demo: no, because the rooms of the demo are of one size
