rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 10000, fault: { kind: cut, from: b, to: witness } }
expect:
  - { atMs: 45000, fenced: [b], run: [a] }
untilMs: 45000
repair: false
demo: yes
