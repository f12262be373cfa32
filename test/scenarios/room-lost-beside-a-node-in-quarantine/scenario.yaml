rooms: [3, 3]
volumes:
  - { home: b2, replicas: [a2, b2] }
freezeMode: yes, because the storage proof needs it
steps:
  - { atMs: 10000, fault: { kind: shutdown, target: a1, backMs: 1000 } }
  - { atMs: 52000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 51000, fenced: [], observing: [], run: [b2] }
  - { atMs: 60000, fenced: [b], run: [a2] }
untilMs: 60000
repair: false
demo: no, because its volumes have other replicas
