rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: witness, how: empty } }
  - { atMs: 50000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 49000, fenced: [], run: [a, b], sameCopies: true, witnessVotes: true }
  - { atMs: 100000, fenced: [a], run: [b] }
untilMs: 100000
repair: false
demo: no, because its volumes have other replicas
