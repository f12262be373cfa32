rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, a2] }
steps:
  - { atMs: 5000, fault: { kind: slow-saves, target: b, saveMs: 100000000 } }
  - { atMs: 10000, fault: { kind: maintenance, target: a3, isOn: true } }
expect:
  - { atMs: 70000, fenced: [a3, b], run: [a] }
untilMs: 70000
repair: false
demo: no, because its volumes have other replicas
