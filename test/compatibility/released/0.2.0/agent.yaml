node: a1
cluster:
  namespace: roomfence
  kubeconfig: /demo/a1.kubeconfig
paths:
  - name: node
    listenHost: 127.121.164.143
    listenPort: 54718
  - name: storage
    listenHost: 127.121.164.143
    listenPort: 48864
peerAddresses:
  a2:
    - path: node
      host: 127.0.0.1
      port: 38030
    - path: storage
      host: 127.0.0.1
      port: 49447
  a3:
    - path: node
      host: 127.0.0.1
      port: 32895
    - path: storage
      host: 127.0.0.1
      port: 55850
  b1:
    - path: node
      host: 127.0.0.1
      port: 40602
    - path: storage
      host: 127.0.0.1
      port: 59806
  b2:
    - path: node
      host: 127.0.0.1
      port: 49062
    - path: storage
      host: 127.0.0.1
      port: 60422
  b3:
    - path: node
      host: 127.0.0.1
      port: 36665
    - path: storage
      host: 127.0.0.1
      port: 41127
keys:
  file: /demo/a1.key
timings:
  permitMs: 6000
  detectMs: 4000
  detectNodeMs: 16000
  killMs: 4000
  clockRateError: 0.001
  ioResidueMs: 400
  apiCallMs: 6000
witness:
  kind: http
  url: https://127.0.0.1:33579
  caFile: /demo/ca.crt
  tokenFile: /demo/witness.token
  timeoutMs: 2000
stateDirectory: /demo/a1/agent
watchdog:
  kind: device
  device: /demo/a1/watchdog
  timeoutFile: /demo/a1/watchdog-timeout
  inGuest: allow
containment:
  form: processGroup
  kubeletDirectory: /demo/a1/kubelet
  podUid: agent
  rebootMethod: none
drbd:
  program: /demo/a1/drbdsetup
  procDrbd: /demo/a1/proc-drbd
  usermodeHelperFile: /demo/a1/usermode_helper
bootIdFile: /demo/a1/boot_id
failover:
  lookEveryMs: 2000
  touchAfterMs: 4000
  startSafetyNetMs: 8000
  capacityEveryMs: 6000
  rejoinAfterMs: 8000
observe:
  host: 127.121.164.143
  port: 34207
