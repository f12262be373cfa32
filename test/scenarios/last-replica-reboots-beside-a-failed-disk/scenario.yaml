rooms: [2, 2]
volumes:
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: storage, target: b1, how: disk-fails } }
  - { atMs: 17000, fault: { kind: power-off, target: a1 } }
  - { atMs: 60000, fault: { kind: power-on, target: a1 } }
  - { atMs: 142100, fault: { kind: stop, target: b2, forMs: 1200 } }
expect:
  - { atMs: 200000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 200000
repair: false
demo: no, because it has volumes of its own
