rooms: [1, 2]
volumes:
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a } }
  - { atMs: 30000, fault: { kind: power-on, target: a } }
  - { atMs: 80000, fault: { kind: storage, target: b1, how: disk-fails } }
  - { atMs: 100000, fault: { kind: unfence, target: a, isChecked: true } }
  - { atMs: 165000, fault: { kind: power-off, target: b2 } }
expect:
  - { atMs: 79000, fenced: [a], run: [b] }
  - { atMs: 99000, fenced: [a], run: [b], sameCopies: true }
  - { atMs: 160000, fenced: [], run: [b], sameCopies: true }
  - { atMs: 200000, fenced: [b2], run: [a1, b1] }
untilMs: 200000
repair: false
demo: no, because it has volumes of its own
