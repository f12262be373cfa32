rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: b1, backMs: 20000 } }
expect:
  - { atMs: 29000, fenced: [b1], run: [a, b2, b3] }
  - { atMs: 170000, fenced: [], run: [a, b] }
untilMs: 170000
repair: false
demo: yes
