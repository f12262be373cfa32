rooms: [2, 2]
volumes:
  - { home: a1, replicas: [a1, a2, b1] }
freezeMode: yes, because it is about what freeze mode promises
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a2 } }
  - { atMs: 60000, fault: { kind: storage, target: a1, how: disk-fails } }
  - { atMs: 80000, fault: { kind: power-off, target: b1 } }
  - { atMs: 110000, fault: { kind: power-on, target: b1 } }
  - { atMs: 130000, fault: { kind: power-on, target: a2 } }
expect:
  - { atMs: 170000, fenced: [a2, b1], run: [] }
untilMs: 170000
repair: true
demo: no, because it has no disks that fail
