rooms: [2, 2]
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: a } }
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 10000, fault: { kind: cut, from: b, to: b } }
  - { atMs: 50000, fault: { kind: heal } }
  - { atMs: 50000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 50000, fault: { kind: cut, from: b, to: b } }
  - { atMs: 60000, fault: { kind: heal } }
expect:
  - { atMs: 90000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 90000
repair: false
demo: no, because the times of the demo are too coarse for it
