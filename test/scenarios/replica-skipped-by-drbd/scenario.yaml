rooms: [2, 2]
volumes:
  - { home: a1, replicas: [a1, b1] }
  - { home: a2, replicas: [a2, b2] }
  - { home: b2, replicas: [b2, a2] }
newestFormat: 2
freezeMode: yes, because only a frozen writer does that
steps:
  - { atMs: 10000, fault: { kind: storage, target: b1, how: skip } }
  - { atMs: 17000, fault: { kind: power-off, target: a } }
  - { atMs: 90000, fault: { kind: power-on, target: a } }
  - { atMs: 150000, fault: { kind: unfence, target: a } }
expect:
  - { atMs: 16000, fenced: [], run: [a, b], sameCopies: true }
  - { atMs: 89000, fenced: [a], run: [b], down: [a1] }
  - { atMs: 230000, fenced: [], run: [a, b] }
untilMs: 230000
repair: false
demo: no, because its volumes have other replicas
