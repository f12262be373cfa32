rooms: [3, 3]
freezeMode: true
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
expect:
  - { atMs: 30000, fenced: [b], run: [a] }
untilMs: 30000
repair: false
demo: yes
