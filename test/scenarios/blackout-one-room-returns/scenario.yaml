rooms: [3, 3]
freezeMode: yes, because only that proves that room b did not write alone
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: b1, replicas: [b1, a1] }
  - { home: b2, replicas: [b2, a2] }
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a } }
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 20000, fault: { kind: power-on, target: a } }
expect:
  - { atMs: 760000, fenced: [b], run: [a] }
untilMs: 760000
repair: false
demo: no, because its volumes have other replicas
