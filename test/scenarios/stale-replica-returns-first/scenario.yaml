rooms: [2, 2]
volumes:
  - { home: a2, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 50000, fault: { kind: power-off, target: a1 } }
  - { atMs: 80000, fault: { kind: power-on, target: b1 } }
  - { atMs: 220000, fault: { kind: power-on, target: a1 } }
expect:
  - { atMs: 219000, fenced: [a1], observing: [], run: [] }
  - { atMs: 380000, fenced: [], run: [a2], sameCopies: true }
untilMs: 380000
repair: false
demo: no, because it has volumes of its own
