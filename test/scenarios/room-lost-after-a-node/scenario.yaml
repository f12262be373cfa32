rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b3 } }
  - { atMs: 90000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 89000, fenced: [b3], run: [a, b1, b2] }
  - { atMs: 200000, fenced: [a, b3], run: [b1, b2], down: [a3] }
untilMs: 200000
repair: false
demo: yes
