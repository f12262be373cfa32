rooms: [3, 3]
paths: 2
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: maintenance, target: b, isOn: true } }
  - { atMs: 40000, fault: { kind: cut, from: b2, to: a, path: 1 } }
  - { atMs: 100000, fault: { kind: power-off, target: a } }
  - { atMs: 110000, fault: { kind: type-confirm-dead, target: a, at: b1 } }
  - { atMs: 191000, fault: { kind: storage, target: b2, how: use } }
expect:
  - { atMs: 190000, fenced: [a], run: [b], down: [b2] }
  - { atMs: 220000, fenced: [a], run: [b] }
untilMs: 220000
repair: false
demo: no, because its volumes have other replicas
