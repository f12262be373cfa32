rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: maintenance, target: b, isOn: true } }
  - { atMs: 20000, fault: { kind: power-off, target: b } }
  - { atMs: 80000, fault: { kind: power-on, target: b } }
  - { atMs: 130000, fault: { kind: maintenance, target: b, isOn: false } }
expect:
  - { atMs: 79000, fenced: [b], run: [a] }
  - { atMs: 210000, fenced: [], run: [a, b] }
untilMs: 210000
repair: false
demo: yes
