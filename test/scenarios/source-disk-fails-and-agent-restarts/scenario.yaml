rooms: [1, 2]
volumes:
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a } }
  - { atMs: 30000, fault: { kind: power-on, target: a } }
  - { atMs: 80000, fault: { kind: storage, target: b1, how: disk-fails } }
  - { atMs: 84000, fault: { kind: crash, target: b2, backMs: 1000 } }
  - { atMs: 130000, fault: { kind: unfence, target: a, isChecked: true } }
expect:
  - { atMs: 83000, fenced: [a], run: [b], sameCopies: true }
  - { atMs: 100000, fenced: [a], run: [b2], sameCopies: true }
  - { atMs: 160000, fenced: [], run: [b2], sameCopies: true }
untilMs: 160000
repair: false
demo: no, because it has volumes of its own
