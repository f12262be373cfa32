rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a2 } }
expect:
  - { atMs: 75000, fenced: [a2], run: [a1, a3, b] }
untilMs: 75000
repair: false
demo: yes
