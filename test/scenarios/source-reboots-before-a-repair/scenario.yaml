rooms: [2, 2]
volumes:
  - { home: b2, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 50000, fault: { kind: power-off, target: a } }
  - { atMs: 90000, fault: { kind: power-on, target: a } }
  - { atMs: 90000, fault: { kind: power-on, target: b1 } }
  - { atMs: 184500, fault: { kind: cut, from: b1, to: b2, isOneWay: false } }
  - { atMs: 189000, fault: { kind: heal } }
  - { atMs: 192000, fault: { kind: power-off, target: a1 } }
  - { atMs: 220000, fault: { kind: power-on, target: a1 } }
  - { atMs: 300000, fault: { kind: unfence, target: a } }
expect:
  - { atMs: 350000, fenced: [], run: [a, b], sameCopies: true }
untilMs: 350000
repair: false
demo: no, because it has volumes of its own
