rooms: [2, 2]
volumes:
  - { home: a2, replicas: [a1, b1] }
  - { home: a1, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 40000, fault: { kind: power-off, target: a1 } }
  - { atMs: 60000, fault: { kind: power-on, target: a1 } }
expect:
  - { atMs: 39000, fenced: [b], run: [a], sameCopies: true }
  - { atMs: 240000, fenced: [b], run: [a] }
untilMs: 240000
repair: false
demo: no, because it has volumes of its own
