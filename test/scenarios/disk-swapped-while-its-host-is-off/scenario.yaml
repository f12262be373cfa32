rooms: [3, 1]
volumes:
  - { home: a1, replicas: [a1, a2, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 10000, fault: { kind: cut, from: a, to: b, isOneWay: false } }
  - { atMs: 40000, fault: { kind: maintenance, target: a2, isOn: true } }
  - { atMs: 60000, fault: { kind: storage, target: a1, how: disk-fails } }
  - { atMs: 60000, fault: { kind: storage, target: a1, how: disk-replaced } }
  - { atMs: 60000, fault: { kind: power-off, target: a1 } }
  - { atMs: 60000, fault: { kind: power-off, target: a2 } }
  - { atMs: 80000, fault: { kind: power-on, target: a1 } }
  - { atMs: 80000, fault: { kind: heal } }
expect:
  - { atMs: 59000, fenced: [a2, b], run: [a] }
  - { atMs: 240000, fenced: [a2, b], run: [] }
untilMs: 240000
repair: false
demo: no, because it has volumes of its own
