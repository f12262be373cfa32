rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 5000, fault: { kind: power-off, target: b1 } }
  - { atMs: 22500, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 55000, fenced: [b], run: [a] }
untilMs: 55000
repair: false
demo: { isFeatured: true, maxStallMs: 25000 }
