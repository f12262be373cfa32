rooms: [3, 4]
layout: linstor
vms: 3
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 11500, fault: { kind: power-off, target: a1 } }
  - { atMs: 29500, fault: { kind: power-off, target: a2 } }
  - { atMs: 29500, fault: { kind: power-off, target: a3 } }
expect:
  - { atMs: 120000, fenced: [a, b1], run: [b2, b3, b4] }
untilMs: 120000
repair: false
demo: no, because the rooms of the demo are of one size
