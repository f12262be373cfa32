rooms: [3, 3]
witness: false
freezeMode: yes, because room a would otherwise wait ten minutes for its permit
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a } }
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
  - { atMs: 20000, fault: { kind: type-confirm-dead, target: a, at: b1 } }
  - { atMs: 40000, fault: { kind: power-on, target: a } }
  - { atMs: 90000, fault: { kind: heal } }
expect:
  - { atMs: 110000, fenced: [a], run: [b] }
untilMs: 110000
repair: false
demo: no, because its volumes have other replicas
