rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 5000, fault: { kind: slow-saves, target: a, saveMs: 3000 } }
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 150000, fenced: [b], run: [a] }
untilMs: 150000
repair: false
demo: no, because its volumes have other replicas
