# The defaults, which deploy/*.yaml are rendered with. What each value means: docs/install.md. A value that is not here is refused.
image:
  repository: roomfence
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Label of a node whose value is its room. Nodes without it get no agent.
roomLabel: topology.kubernetes.io/zone

# The API server of each room, where each has one of its own (docs/protocol/datastore.md): room-a: https://10.0.1.1:6443
apiServers: {}

# Where things are on every host. The configuration and the mounts follow.
host:
  kubeletDirectory: /var/lib/kubelet
  stateDirectory: /var/lib/roomfence
  cgroupDirectory: /sys/fs/cgroup
  deviceDirectory: /dev

# Holds pods with shared storage after a boot until the agent has taken over (docs/protocol/containment.md, "After a boot").
bootGuard:
  enabled: false
  unitsDirectory: /etc/systemd/system

# The Secret with the key that authenticates heartbeats (deploy/examples/key-secret.yaml).
keys:
  secretName: roomfence-key
  # While a key is changed: the Secret holds the one before, too, as `previous`.
  hasPrevious: false

# The third vote. CHANGE ME: the address of your witness, outside both rooms. Without one, `kind: none`: the preferred room
# survives a cut while the loss of that room needs an operator.
witness:
  kind: http
  url: https://witness.example.com:9811
  # With its certificate authority and token (deploy/examples/witness-secret.yaml).
  secretName: roomfence-witness-client

# The Secret with the account of your nodes' BMCs (docs/power.md); their addresses are config.power.bmcs. Empty: none is used.
bmcs:
  secretName: ""

# The agent's own configuration, as in docs/configuration.md. What is set above is not repeated here.
config:
  paths:
    - name: node
      listenHost: "::"
      listenPort: 9812
      advertiseHost: ${NODE_IP}
  peerAddresses: {}
  timings: {}
  watchdog:
    kind: device
    device: /host/dev/watchdog0
    timeoutFile: /sys/class/watchdog/watchdog0/timeout
    nowayoutFile: /sys/class/watchdog/watchdog0/nowayout
  containment:
    form: cgroup
    rebootMethod: sysrq
  drbd:
    program: drbdsetup
    staleReads: wait
  failover: {}
  observe:
    host: "::"
    port: 9810
  log:
    level: info
  # Decide and record, touch nothing. A good first week.
  isDryRun: false

# `roomfence init`, once, as a hook after `helm install`: the room that survives a cut when there is no witness to ask.
# Empty: no init.
init:
  preferredRoom: ""
  # Lines of its checks that may fail, and who says so.
  accept: []
  acceptedBy: ""

priorityClassName: system-node-critical
tolerations:
  - operator: Exists
resources:
  requests:
    cpu: 50m
    memory: 96Mi
  limits:
    memory: 256Mi
updateStrategy:
  type: RollingUpdate
  maxUnavailable: 1
podAnnotations: {}
# false: root without privileges, for a cluster with a device plugin for the watchdog (docs/install.md).
isPrivileged: true

crds:
  # Kept when the release is removed.
  enabled: true

rbac:
  # Whoever may view the cluster may read fences.
  aggregateToView: true
  # Roles of Kubernetes (edit, admin) that shall have all rights of roomfence-operator.
  aggregateOperatorTo: []

admissionPolicies:
  enabled: true
  # Deny, or Warn or Audit for a first look.
  action: Deny

monitoring:
  # prometheus.io/scrape on the pods.
  scrapeAnnotations: true
  podMonitor:
    enabled: false
    interval: 10s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  dashboards:
    enabled: false
    labels:
      grafana_dashboard: "1"

networkPolicy:
  enabled: false

# For deploy/render.ts: with the namespace, and without what Helm alone reads.
plainManifests: false
