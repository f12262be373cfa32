rooms: [2, 2]
volumes:
  - { home: b1, replicas: [a1, b1] }
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because a snapshot lifts the freeze
steps:
  - { atMs: 9500, fault: { kind: storage, target: b, how: snapshot, forMs: 3000 } }
  - { atMs: 10000, fault: { kind: cut, from: a, to: b } }
expect:
  - { atMs: 30000, fenced: [b], run: [a] }
untilMs: 30000
repair: false
demo: no, because it has volumes of its own
