rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, a2] }
  - { home: b1, replicas: [b1, b2] }
steps:
  - { atMs: 5000, fault: { kind: slow-saves, target: b, saveMs: 5000 } }
  - { atMs: 10000, fault: { kind: maintenance, target: a3, isOn: true } }
expect:
  - { atMs: 120000, fenced: [a3], run: [a, b], sameCopies: true }
untilMs: 120000
repair: false
demo: no, because its volumes have other replicas
