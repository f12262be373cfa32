rooms: [3, 3]
volumes:
  - { home: a3, replicas: [a1, b1] }
  - { home: b3, replicas: [b1, a1] }
freezeMode: yes, because nothing proves that a VM has stopped without it
watchdogMs: null
steps:
  - { atMs: 10000, fault: { kind: power-off, target: b } }
expect:
  - { atMs: 9000, fenced: [], run: [a, b], sameCopies: true }
  - { atMs: 80000, fenced: [b], run: [a] }
untilMs: 80000
repair: false
demo: no, because its volumes have other replicas
