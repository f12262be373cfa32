rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, a2] }
  - { home: b1, replicas: [b1, b2] }
steps:
  - { atMs: 10000, fault: { kind: leave, target: b, backMs: 100000000 } }
expect:
  - { atMs: 120000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 120000
repair: false
demo: no, because its volumes have other replicas
