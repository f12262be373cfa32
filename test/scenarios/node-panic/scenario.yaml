rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 48000, fault: { kind: power-on, target: b1 } }
expect:
  - { atMs: 59000, fenced: [b1], run: [a, b] }
  - { atMs: 160000, fenced: [], run: [a, b], observing: [] }
untilMs: 160000
repair: false
demo: { isFeatured: true, scale: 0.25 }
