rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 45000, fenced: [b], run: [a] }
untilMs: 45000
repair: false
demo: yes
