rooms: [3, 3]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 5000, fault: { kind: disk, target: a1, how: full } }
  - { atMs: 10000, fault: { kind: maintenance, target: b3, isOn: true } }
expect:
  - { atMs: 110000, fenced: [a1, b3], run: [a2, a3, b] }
untilMs: 110000
repair: false
demo: no, because its volumes have other replicas
