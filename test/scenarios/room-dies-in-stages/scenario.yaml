rooms: [3, 3]
layout: linstor
vms: 6
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 27000, fault: { kind: power-off, target: b2 } }
  - { atMs: 27000, fault: { kind: power-off, target: b3 } }
expect:
  - { atMs: 120000, fenced: [b], run: [a] }
untilMs: 120000
repair: false
demo: yes
