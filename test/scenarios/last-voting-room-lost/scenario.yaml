rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 40000, fault: { kind: power-on, target: b } }
  - { atMs: 110000, fault: { kind: power-off, target: a } }
  - { atMs: 130000, fault: { kind: type-confirm-dead, target: a, at: b1 } }
expect:
  - { atMs: 129000, fenced: [b], run: [] }
  - { atMs: 210000, fenced: [a], run: [b] }
untilMs: 210000
demo: no, because its volumes have other replicas
