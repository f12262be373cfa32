node: a1
cluster:
  namespace: roomfence
  kubeconfig: /demo/a1.kubeconfig
paths:
  - name: node
    listenHost: 127.78.12.36
    listenPort: 40180
  - name: storage
    listenHost: 127.78.12.36
    listenPort: 47300
peerAddresses:
  a2:
    - path: node
      host: 127.0.0.1
      port: 55886
    - path: storage
      host: 127.0.0.1
      port: 44402
  a3:
    - path: node
      host: 127.0.0.1
      port: 40971
    - path: storage
      host: 127.0.0.1
      port: 53171
  b1:
    - path: node
      host: 127.0.0.1
      port: 50641
    - path: storage
      host: 127.0.0.1
      port: 50166
  b2:
    - path: node
      host: 127.0.0.1
      port: 47623
    - path: storage
      host: 127.0.0.1
      port: 55287
  b3:
    - path: node
      host: 127.0.0.1
      port: 40855
    - path: storage
      host: 127.0.0.1
      port: 48186
keys:
  file: /demo/a1.key
timings:
  heartbeatMs: 600
  permitMs: 6000
  detectMs: 4000
  detectNodeMs: 16000
  arbitrationDelayMs: 1400
  killMs: 4000
  lingerMs: 4000
  attemptMs: 3000
  witnessReadMs: 1000
  witnessShiftMs: 16000
  witnessRecentMs: 8000
  witnessReturnMs: 4000
  settleMs: 3000
  clockRateError: 0.001
  ioResidueMs: 400
  apiCallMs: 6000
  restartGraceMs: 4000
  restartMs: 48000
  strandedMs: 24000
  lateMs: 1600
witness:
  kind: http
  url: https://127.0.0.1:41253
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
  host: 127.78.12.36
  port: 33503
