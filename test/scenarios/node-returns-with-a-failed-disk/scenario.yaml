rooms: [2, 2]
volumes:
  - { home: a2, replicas: [a1, b1] }
  - { home: a1, replicas: [a1, b1] }
freezeMode: yes, because that is the recommended setting
steps:
  - { atMs: 5000, fault: { kind: storage, target: b1, how: disk-fails, vm: 0 } }
  - { atMs: 10000, fault: { kind: shutdown, target: b1, backMs: 1000 } }
  - { atMs: 110000, fault: { kind: power-off, target: a } }
expect:
  - { atMs: 109000, fenced: [], observing: [], run: [a] }
  - { atMs: 122000, fenced: [a], run: [b], down: [a2] }
untilMs: 122000
repair: false
demo: no, because it has volumes of its own
