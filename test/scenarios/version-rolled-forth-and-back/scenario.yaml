rooms: [2, 2]
newestFormat: 1
steps:
  - { atMs: 5000, fault: { kind: install, target: a1, newestFormat: 2, backMs: 1000 } }
  - { atMs: 10000, fault: { kind: install, target: a2, newestFormat: 2, backMs: 1000 } }
  - { atMs: 15000, fault: { kind: install, target: a1, newestFormat: 1, backMs: 1000 } }
  - { atMs: 20000, fault: { kind: raise-format } }
  - { atMs: 40000, fault: { kind: power-off, target: b } }
  - { atMs: 90000, fault: { kind: power-on, target: b } }
  - { atMs: 130000, fault: { kind: unfence, target: b } }
  - { atMs: 200000, fault: { kind: install, target: a1, newestFormat: 2, backMs: 1000 } }
  - { atMs: 205000, fault: { kind: install, target: b1, newestFormat: 2, backMs: 1000 } }
  - { atMs: 210000, fault: { kind: install, target: b2, newestFormat: 2, backMs: 1000 } }
  - { atMs: 225000, fault: { kind: raise-format } }
  - { atMs: 240000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 39000, fenced: [], run: [a, b], sameCopies: true }
  - { atMs: 89000, fenced: [b], run: [a] }
  - { atMs: 239000, fenced: [], run: [a] }
  - { atMs: 300000, fenced: [a], run: [b] }
untilMs: 300000
repair: false
demo: no, because its scenario update-and-back has agents of two versions
