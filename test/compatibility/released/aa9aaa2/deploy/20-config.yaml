# The agents' configuration: the same on every node, as some of its times are part of proofs. What differs by node comes from the
# environment that 30-agent.yaml sets: ${NODE_NAME}, ${NODE_IP}. Every field, with its default: docs/configuration.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: roomfence
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
data:
  roomfence.yaml: |
    node: ${NODE_NAME}
    cluster:
      namespace: roomfence
      # Label of a node whose value is its room.
      roomLabel: topology.kubernetes.io/zone
    paths:
      - name: node
        listenHost: 0.0.0.0
        listenPort: 9812
        advertiseHost: ${NODE_IP}
      # A second network that shares no switch with the first, best the one that DRBD uses. advertiseHost must be each node's address in it:
      # a name that every host resolves without the cluster's DNS.
      # - name: storage
      #   listenHost: 0.0.0.0
      #   listenPort: 9813
      #   advertiseHost: ${NODE_NAME}.storage.example.com
    keys:
      file: /etc/roomfence/keys/key
    witness:
      # CHANGE ME: the address of your witness, outside both rooms (deploy/witness). Without one: `kind: none`, and the preferred room
      # survives a cut while the loss of that room needs a person.
      kind: http
      url: https://witness.example.com:9811
      caFile: /etc/roomfence/witness/ca.crt
      tokenFile: /etc/roomfence/witness/token
    stateDirectory: /var/lib/roomfence
    watchdog:
      # Without a working watchdog a node has no `timed` proof: its fence then waits for freeze mode, power off or a person.
      kind: device
      device: /host/dev/watchdog
      timeoutFile: /sys/class/watchdog/watchdog0/timeout
      nowayoutFile: /sys/class/watchdog/watchdog0/nowayout
    containment:
      form: cgroup
      kubeletDirectory: /var/lib/kubelet
      cgroupRoot: /host/cgroup
      rebootMethod: sysrq
    drbd:
      program: drbdsetup
      staleReads: wait
    observe:
      host: 0.0.0.0
      port: 9810
    log:
      level: info
    # Decide and record, touch nothing. A good first week.
    isDryRun: false
