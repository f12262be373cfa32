rooms: [3, 3]
vms: 6
steps:
  - { atMs: 10000, fault: { kind: power-off, target: a3 } }
  - { atMs: 50000, fault: { kind: maintenance, target: a3, isOn: true } }
  - { atMs: 60000, fault: { kind: power-off, target: a2 } }
expect:
  - { atMs: 59000, fenced: [a3], run: [a1, a2, b] }
  - { atMs: 140000, fenced: [a2, a3], run: [a1, b] }
untilMs: 140000
repair: false
demo: yes
