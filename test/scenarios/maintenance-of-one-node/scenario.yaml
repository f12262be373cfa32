rooms: [2, 2]
layout: linstor
steps:
  - { atMs: 5000, fault: { kind: maintenance, target: b1, isOn: true } }
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 60000, fault: { kind: power-on, target: b1 } }
  - { atMs: 100000, fault: { kind: maintenance, target: b1, isOn: false } }
expect:
  - { atMs: 59000, fenced: [b1], run: [a, b2] }
  - { atMs: 99000, fenced: [b1], run: [a, b2] }
  - { atMs: 180000, fenced: [], run: [a, b] }
untilMs: 180000
repair: false
demo: yes
