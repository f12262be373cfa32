rooms: [3, 3]
steps:
  - { atMs: 10000, fault: { kind: witness, how: down } }
  - { atMs: 190000, fault: { kind: witness, how: up } }
expect:
  - { atMs: 189000, fenced: [], run: [a, b], sameCopies: true, witnessVotes: false }
  - { atMs: 230000, fenced: [], run: [a, b], sameCopies: true, witnessVotes: true }
untilMs: 230000
repair: false
demo: { scale: 0.1 }
