rooms: [3, 3]
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 37950, fault: { kind: crash, target: a1, backMs: 3000 } }
expect:
  - { atMs: 80000, fenced: [b], run: [a] }
untilMs: 80000
repair: false
demo: no, because the middle of a fence is a moment of the protocol, which no clock hits; test/e2e/cluster/failover.test.ts kills the executing agent there
