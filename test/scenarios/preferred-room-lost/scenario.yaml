rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 50000, fenced: [a], run: [b] }
untilMs: 50000
repair: false
demo: yes
