rooms: [2, 2]
volumes:
  - { home: b1, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: cut, from: a1, to: b } }
  - { atMs: 10000, fault: { kind: cut, from: a1, to: a2 } }
  - { atMs: 10000, fault: { kind: cut, from: a1, to: witness } }
  - { atMs: 50000, fault: { kind: storage, target: b1, how: last-disk-fails } }
  - { atMs: 50000, fault: { kind: power-off, target: b1 } }
  - { atMs: 75000, fault: { kind: power-on, target: b1 } }
  - { atMs: 110000, fault: { kind: heal } }
  - { atMs: 241000, fault: { kind: storage, target: a1, how: use } }
expect:
  - { atMs: 49000, fenced: [a1], run: [b] }
  - { atMs: 240000, fenced: [], run: [] }
  - { atMs: 260000, fenced: [], run: [a, b] }
untilMs: 260000
repair: false
demo: no, because it has volumes of its own
