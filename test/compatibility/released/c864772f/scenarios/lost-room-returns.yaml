rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 60000, fault: { kind: power-on, target: b } }
  - { atMs: 110000, fault: { kind: unfence, target: b } }
  - { atMs: 112000, fault: { kind: unfence, target: b } }
expect:
  - { atMs: 59000, fenced: [b], run: [a] }
  - { atMs: 150000, fenced: [], run: [a] }
untilMs: 150000
repair: false
demo: yes
