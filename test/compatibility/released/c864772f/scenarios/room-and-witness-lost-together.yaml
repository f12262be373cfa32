rooms: [3, 3]
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 10000, fault: { kind: cut, from: a, to: witness, isOneWay: false } }
  - { atMs: 60000, fault: { kind: heal } }
expect:
  - { atMs: 59000, fenced: [], run: [] }
  - { atMs: 110000, fenced: [b], run: [a] }
untilMs: 110000
repair: false
demo: yes
