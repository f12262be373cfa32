rooms: [3, 3]
freezeMode: yes, because it is about writers that freeze
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: a2, replicas: [a2, b2] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 10000, fault: { kind: power-off, target: b2 } }
  - { atMs: 91000, fault: { kind: confirm-dead, target: b2 } }
expect:
  - { atMs: 90000, fenced: [b1, b2], run: [a, b3], down: [b2] }
  - { atMs: 110000, fenced: [b1, b2], run: [a, b3] }
untilMs: 110000
repair: false
demo: no, because its volumes have other replicas
