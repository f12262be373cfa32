rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 5000, fault: { kind: slow-saves, target: witness, saveMs: 5000 } }
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
expect:
  - { atMs: 100000, fenced: [b], run: [a] }
untilMs: 100000
repair: false
demo: no, because its volumes have other replicas
