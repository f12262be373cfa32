node: a1
cluster:
  namespace: roomfence
  kubeconfig: /demo/a1.kubeconfig
paths:
  - name: node
    listenHost: 127.234.168.16
    listenPort: 51628
  - name: storage
    listenHost: 127.234.168.16
    listenPort: 36993
peerAddresses:
  a2:
    - path: node
      host: 127.0.0.1
      port: 58906
    - path: storage
      host: 127.0.0.1
      port: 48832
  b1:
    - path: node
      host: 127.0.0.1
      port: 36675
    - path: storage
      host: 127.0.0.1
      port: 50500
  b2:
    - path: node
      host: 127.0.0.1
      port: 37257
    - path: storage
      host: 127.0.0.1
      port: 46228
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
  restartMs: 24000
  strandedMs: 12000
  lateMs: 800
witness:
  kind: http
  url: https://127.0.0.1:34795
  caFile: /demo/ca.crt
  tokenFile: /demo/witness.token
  timeoutMs: 1000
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
  lookEveryMs: 1000
  touchAfterMs: 2000
  startSafetyNetMs: 4000
  capacityEveryMs: 3000
  rejoinAfterMs: 4000
observe:
  host: 127.234.168.16
  port: 38887
