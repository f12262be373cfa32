rooms: [2, 2]
volumes:
  - { home: b1, replicas: [a1, b1], tieBreaker: b2 }
quorum: true
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 50000, fenced: [b], run: [a] }
untilMs: 50000
repair: false
demo: no, because it has volumes of its own
