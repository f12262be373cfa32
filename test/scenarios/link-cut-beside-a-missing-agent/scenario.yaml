rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b2] }
  - { home: b3, replicas: [b3, a2] }
steps:
  - { atMs: 10000, fault: { kind: leave, target: b1, backMs: 100000000 } }
  - { atMs: 75000, fault: { kind: cut, from: a, to: b } }
expect:
  - { atMs: 115000, fenced: [b], run: [a] }
untilMs: 115000
repair: false
demo: no, because its volumes have other replicas
