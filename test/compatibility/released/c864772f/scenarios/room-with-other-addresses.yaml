rooms: [2, 2]
steps:
  - { atMs: 10000, fault: { kind: renumber, target: b1, backMs: 1000 } }
  - { atMs: 12000, fault: { kind: renumber, target: b2, backMs: 1000 } }
  - { atMs: 60000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 59000, fenced: [], run: [a, b], sameCopies: true }
  - { atMs: 120000, fenced: [a], run: [b] }
untilMs: 120000
repair: false
demo: yes
