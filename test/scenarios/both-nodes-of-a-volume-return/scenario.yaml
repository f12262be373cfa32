rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a1 } }
  - { atMs: 12000, fault: { kind: power-off, target: b1 } }
  - { atMs: 60000, fault: { kind: power-on, target: a1 } }
  - { atMs: 60000, fault: { kind: power-on, target: b1 } }
expect:
  - { atMs: 59000, fenced: [a1, b1], run: [a, b], down: [a1, b1] }
  - { atMs: 240000, fenced: [], run: [a, b] }
untilMs: 240000
repair: false
demo: no, because its volumes have other replicas
