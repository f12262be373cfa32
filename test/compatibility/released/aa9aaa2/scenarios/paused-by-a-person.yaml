rooms: [3, 3]
steps:
  - { atMs: 9000, fault: { kind: brake, isPaused: true } }
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 40000, fault: { kind: brake, isPaused: false } }
expect:
  - { atMs: 39000, fenced: [], run: [a], down: [b] }
  - { atMs: 75000, fenced: [b], run: [a] }
untilMs: 75000
repair: false
demo: yes
