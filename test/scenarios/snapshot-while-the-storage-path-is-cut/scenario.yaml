rooms: [2, 2]
paths: 2
volumes:
  - { home: b1, replicas: [a1, b1] }
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because a snapshot lifts the freeze
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b, path: 1 } }
  - { atMs: 15000, fault: { kind: storage, target: b, how: snapshot, forMs: 2000 } }
  - { atMs: 20000, fault: { kind: crash, target: b1, backMs: 1000 } }
  - { atMs: 40000, fault: { kind: heal } }
expect:
  - { atMs: 39000, fenced: [], run: [], sameCopies: true }
  - { atMs: 50000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 50000
repair: false
demo: no, because it has volumes of its own
