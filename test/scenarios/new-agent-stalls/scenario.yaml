rooms: [2, 1]
volumes:
  - { home: a1, replicas: [a1, a2] }
  - { home: b1, replicas: [b1] }
steps:
  - { atMs: 10000, fault: { kind: leave, target: b1, backMs: 1000 } }
  - { atMs: 20000, fault: { kind: stop, target: b1, forMs: 3500 } }
expect:
  - { atMs: 50000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 50000
repair: false
demo: no, because its volumes have other replicas
