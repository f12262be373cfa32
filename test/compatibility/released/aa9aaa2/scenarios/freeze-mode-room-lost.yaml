rooms: [3, 3]
freezeMode: true
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 30000, fenced: [b], run: [a] }
untilMs: 30000
repair: false
demo: yes
