rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: maintenance, target: b, isOn: true } }
  - { atMs: 40000, fault: { kind: cut, from: b, to: a } }
  - { atMs: 40000, fault: { kind: cut, from: b, to: witness } }
  - { atMs: 70000, fault: { kind: power-off, target: a } }
  - { atMs: 75000, fault: { kind: type-confirm-dead, target: a, at: b1 } }
  - { atMs: 141000, fault: { kind: storage, target: b, how: use } }
expect:
  - { atMs: 140000, fenced: [a], run: [] }
  - { atMs: 170000, fenced: [a], run: [b] }
untilMs: 170000
repair: false
demo: no, because its volumes have other replicas
