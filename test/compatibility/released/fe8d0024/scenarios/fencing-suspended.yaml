rooms: [3, 3]
freezeMode: no, because all stand still there (fencing-suspended-in-freeze-mode)
steps:
  - { atMs: 9000, fault: { kind: suspension, isSuspended: true } }
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 40000, fault: { kind: suspension, isSuspended: false } }
expect:
  - { atMs: 39000, fenced: [], run: [a], down: [b] }
  - { atMs: 75000, fenced: [b], run: [a] }
untilMs: 75000
repair: false
demo: yes
