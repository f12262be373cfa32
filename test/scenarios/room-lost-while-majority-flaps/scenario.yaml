rooms: [2, 2]
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
  - { atMs: 10000, fault: { kind: flap, from: a, to: witness, everyMs: 10000, times: 6 } }
expect:
  - { atMs: 109000, fenced: [b], run: [a] }
untilMs: 109000
repair: false
demo: no, because the times of the demo are too coarse for it
