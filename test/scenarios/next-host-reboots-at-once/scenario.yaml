rooms: [2, 2]
freezeMode: yes, because the rule concerns volumes in freeze mode
volumes:
  - { home: a1, replicas: [a2, b1] }
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: b1, backMs: 20000 } }
  - { atMs: 60000, fault: { kind: shutdown, target: a2, backMs: 200000 } }
expect:
  - { atMs: 63000, fenced: [], run: [a1], sameCopies: true }
  - { atMs: 90000, fenced: [a2], run: [a1], sameCopies: true }
untilMs: 90000
repair: false
demo: no, because the demo has volumes of its own
