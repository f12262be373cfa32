rooms: [3, 3]
layout: linstor
freezeMode: yes, because it is about freeze mode
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
expect:
  - { atMs: 30000, fenced: [b], run: [a] }
untilMs: 30000
repair: false
demo: yes
