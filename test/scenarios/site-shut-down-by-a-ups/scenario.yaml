rooms: [2, 2]
volumes:
  - { home: a2, replicas: [a1, b1] }
  - { home: a1, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: b1, backMs: 60000 } }
  - { atMs: 13000, fault: { kind: shutdown, target: a1, backMs: 60000 } }
  - { atMs: 16000, fault: { kind: shutdown, target: b2, backMs: 60000 } }
  - { atMs: 19000, fault: { kind: shutdown, target: a2, backMs: 60000 } }
expect:
  - { atMs: 240000, fenced: [], run: [a, b] }
untilMs: 240000
repair: false
demo: no, because it has volumes of its own
