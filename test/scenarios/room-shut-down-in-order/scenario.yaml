rooms: [3, 3]
layout: linstor
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: b, backMs: 100000000 } }
  - { atMs: 120000, fault: { kind: confirm-dead, target: b } }
expect:
  - { atMs: 300000, fenced: [b], run: [a] }
untilMs: 300000
repair: false
demo: yes
