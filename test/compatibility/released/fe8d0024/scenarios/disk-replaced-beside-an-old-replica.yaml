rooms: [3, 1]
volumes:
  - { home: a1, replicas: [a1, a2, b1] }
freezeMode: yes, because without it DRBD opens whatever is there first
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b1 } }
  - { atMs: 40000, fault: { kind: maintenance, target: a2, isOn: true } }
  - { atMs: 60000, fault: { kind: storage, target: a1, how: disk-fails } }
  - { atMs: 70000, fault: { kind: power-off, target: a2 } }
  - { atMs: 80000, fault: { kind: power-on, target: b1 } }
  - { atMs: 120000, fault: { kind: power-off, target: a1 } }
  - { atMs: 120500, fault: { kind: power-on, target: a1 } }
expect:
  - { atMs: 59000, fenced: [a2, b], run: [a] }
  - { atMs: 200000, fenced: [a1, a2, b], run: [] }
untilMs: 200000
demo: no, because its volumes have other replicas
