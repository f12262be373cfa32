rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: b, backMs: 100000000 } }
expect:
  - { atMs: 40000, fenced: [b], run: [a] }
untilMs: 40000
repair: false
demo: { isFeatured: true, scale: 0.1, maxStallMs: 4000, isByConsent: true }
