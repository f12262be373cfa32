node: a1
cluster:
  namespace: roomfence
  kubeconfig: /demo/a1.kubeconfig
paths:
  - name: node
    listenHost: 127.77.82.188
    listenPort: 41450
  - name: storage
    listenHost: 127.77.82.188
    listenPort: 43080
peerAddresses:
  a2:
    - path: node
      host: 127.0.0.1
      port: 36654
    - path: storage
      host: 127.0.0.1
      port: 53267
  a3:
    - path: node
      host: 127.0.0.1
      port: 59700
    - path: storage
      host: 127.0.0.1
      port: 37512
  b1:
    - path: node
      host: 127.0.0.1
      port: 59052
    - path: storage
      host: 127.0.0.1
      port: 44399
  b2:
    - path: node
      host: 127.0.0.1
      port: 36867
    - path: storage
      host: 127.0.0.1
      port: 59921
  b3:
    - path: node
      host: 127.0.0.1
      port: 43477
    - path: storage
      host: 127.0.0.1
      port: 39374
keys:
  file: /demo/heartbeat.key
timings:
  heartbeatMs: 300
  permitMs: 3000
  detectMs: 2000
  detectNodeMs: 8000
  arbitrationDelayMs: 700
  killMs: 2000
  lingerMs: 2000
  attemptMs: 1500
  witnessReadMs: 500
  witnessShiftMs: 8000
  witnessRecentMs: 4000
  witnessReturnMs: 2000
  settleMs: 1500
  clockRateError: 0.001
  ioResidueMs: 200
  apiCallMs: 3000
  restartGraceMs: 2000
  lateMs: 800
witness:
  kind: http
  url: https://127.0.0.1:33615
  caFile: /demo/ca.crt
  tokenFile: /demo/witness.token
  timeoutMs: 1000
stateDirectory: /demo/a1/agent
watchdog:
  kind: device
  device: /demo/a1/watchdog
  timeoutFile: /demo/a1/watchdog-timeout
containment:
  form: processGroup
  kubeletDirectory: /demo/a1/kubelet
  rebootMethod: none
drbd:
  program: /demo/a1/drbdsetup
  procDrbd: /demo/a1/proc-drbd
  usermodeHelperFile: /demo/a1/usermode_helper
  readEveryMs: 500
bootIdFile: /demo/a1/boot_id
failover:
  lookEveryMs: 1000
  touchAfterMs: 2000
  startSafetyNetMs: 4000
observe:
  host: 127.77.82.188
  port: 37317
