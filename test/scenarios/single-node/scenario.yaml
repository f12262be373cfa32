rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 60000, fault: { kind: power-on, target: b1 } }
expect:
  - { atMs: 59000, fenced: [b1], run: [a, b] }
  - { atMs: 180000, fenced: [], run: [a, b], observing: [] }
untilMs: 180000
repair: false
demo: { isFeatured: true, scale: 0.08 }
