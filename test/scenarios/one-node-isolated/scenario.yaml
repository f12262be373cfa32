rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: cut, from: a2, to: a } }
  - { atMs: 10000, fault: { kind: cut, from: a2, to: b } }
  - { atMs: 10000, fault: { kind: cut, from: a2, to: witness } }
  - { atMs: 10000, fault: { kind: cut, from: a2, to: api } }
  - { atMs: 80000, fault: { kind: heal } }
expect:
  - { atMs: 79000, fenced: [a2], run: [a1, a3, b] }
  - { atMs: 90000, fenced: [a2], run: [a1, a3, b] }
untilMs: 90000
repair: false
demo: yes
