rooms: [2, 2]
paths: 2
volumes:
  - { home: a1, replicas: [a1, b1], tieBreaker: a2 }
quorum: true
freezeMode: yes, because without it nothing stands still
steps:
  - { atMs: 10000, fault: { kind: maintenance, target: b2, isOn: true } }
  - { atMs: 30000, fault: { kind: cut, from: a1, to: a2, path: 1 } }
expect:
  - { atMs: 29000, fenced: [b2], run: [a1], sameCopies: true }
  - { atMs: 40000, fenced: [b2], run: [a1], sameCopies: true }
untilMs: 40000
repair: false
demo: no, because its volumes have other replicas
