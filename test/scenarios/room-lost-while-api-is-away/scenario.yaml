rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 9000, fault: { kind: api, how: down } }
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 70000, fault: { kind: api, how: up } }
expect:
  - { atMs: 69000, fenced: [b], run: [a], down: [b] }
  - { atMs: 90000, fenced: [b], run: [a] }
untilMs: 90000
repair: false
demo: yes
