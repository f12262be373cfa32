rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 5000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 5000, fault: { kind: cut, from: a, to: witness } }
  - { atMs: 5000, fault: { kind: cut, from: b, to: witness } }
  - { atMs: 26000, fault: { kind: heal } }
expect:
  - { atMs: 15000, fenced: [], run: [], sameCopies: true }
  - { atMs: 25000, fenced: [], run: [], sameCopies: true }
  - { atMs: 45000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 45000
repair: false
demo: { isFeatured: true }
