rooms: [3, 3]
vms: 6
watchdogMs: null
steps:
  - { atMs: 8000, fault: { kind: slow-saves, target: a, saveMs: 1100 } }
  - { atMs: 8000, fault: { kind: slow-saves, target: b, saveMs: 1100 } }
  - { atMs: 20000, fault: { kind: shutdown, target: b1, backMs: 1000000 } }
  - { atMs: 21000, fault: { kind: shutdown, target: b2, backMs: 1000000 } }
  - { atMs: 22000, fault: { kind: shutdown, target: b3, backMs: 1000000 } }
expect:
  - { atMs: 100000, fenced: [b], run: [a] }
untilMs: 100000
repair: false
demo: no, because the demo has no slow disks
