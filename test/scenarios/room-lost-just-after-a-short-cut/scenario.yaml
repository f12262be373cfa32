rooms: [2, 2]
freezeMode: yes, because the rule concerns volumes in freeze mode
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 12000, fault: { kind: heal } }
  - { atMs: 15500, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 30000, fenced: [b], run: [a] }
untilMs: 30000
repair: false
demo: no, because the times of the demo are too coarse for it
