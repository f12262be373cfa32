rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: maintenance, target: b, isOn: true } }
  - { atMs: 30000, fault: { kind: shutdown, target: b, backMs: 100000000 } }
  - { atMs: 60000, fault: { kind: power-on, target: b } }
  - { atMs: 140000, fault: { kind: maintenance, target: b, isOn: false } }
expect:
  - { atMs: 29000, fenced: [b], run: [a] }
  - { atMs: 139000, fenced: [b], run: [a] }
  - { atMs: 220000, fenced: [], run: [a, b], observing: [] }
untilMs: 220000
repair: false
demo: { isFeatured: true, scale: 0.08, maxStallMs: 4000, isByConsent: true }
