# Rendered from deploy/chart/templates/30-agent.yaml (npm run render): what is to last is changed there.
# One agent on every node that has the room label, control plane nodes included. Before it: the key (deploy/examples/key-secret.yaml) and the
# witness's certificate authority and token (deploy/examples/witness-secret.yaml).
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: roomfence
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: roomfence
      app.kubernetes.io/component: agent
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      # One voter at a time.
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: roomfence
        app.kubernetes.io/component: agent
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9810"
        kubectl.kubernetes.io/default-container: agent
    spec:
      serviceAccountName: roomfence
      priorityClassName: system-node-critical
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: Exists
                  # There is no image for others.
                  - key: kubernetes.io/arch
                    operator: In
                    values: [amd64]
      tolerations:
        # A fenced, unreachable or cordoned node needs its agent most.
        - operator: Exists
      # Heartbeats leave from the node's own address and must not depend on the pod network, which dies with what it is to watch.
      hostNetwork: true
      # Names are resolved by the host: the cluster's DNS is one of the things that a fence brings back.
      dnsPolicy: Default
      # Not needed: pods are found through their cgroups. `containment.form: processGroup` would need it.
      hostPID: false
      enableServiceLinks: false
      # The agent takes up to 10 s to have a majority acknowledge that it closes its watchdog, or to pause what runs.
      terminationGracePeriodSeconds: 30
      containers:
        - name: agent
          image: roomfence:0.1.0
          imagePullPolicy: IfNotPresent
          args: [agent, --config, /etc/roomfence/config/roomfence.yaml]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: NODE_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
            # The agent looks for its own pod in the kubelet's directory and cgroups. Where it does not find it, it sees too little to verify anything.
            - name: ROOMFENCE_CONTAINMENT_POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
          ports:
            - name: metrics
              containerPort: 9810
              hostPort: 9810
              protocol: TCP
            - name: heartbeat
              containerPort: 9812
              hostPort: 9812
              protocol: UDP
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 60
          # Only a loop that stands still is unhealthy. An agent without a permit is healthy, and must not be restarted for it.
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Not ready: no permit, unless the node is fenced and killed or waits for genesis. An update stops there.
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 50m
              memory: 96Mi
            # No limit of the CPU: an agent that is throttled pets its watchdog late, and a healthy node reboots.
            limits:
              memory: 256Mi
          securityContext:
            # Root: cgroup.freeze and cgroup.kill of other pods, /dev/watchdog, /proc/sysrq-trigger and the kubelet's directory belong to root.
            runAsUser: 0
            # Each of these needs it; what a capability could replace is said:
            # - /dev/watchdog (arm and pet it): the device cgroup of a container lets no device through that a device plugin did not hand out.
            # - /proc/sysrq-trigger (the reset of a node that cannot be contained): container runtimes mount it read-only, whatever the
            #   capabilities are.
            # - drbdsetup (read the state; disconnect, resume-io, secondary --force): netlink of the DRBD module, which asks for
            #   CAP_NET_ADMIN in the host's network namespace, and CAP_SYS_ADMIN for secondary --force and resume-io.
            # - cgroup.freeze and cgroup.kill of other pods: a writable mount of the host's cgroup v2, below.
            # With privileged, Kubernetes ignores seccomp profiles and dropped capabilities, so none are listed here that would not hold.
            # docs/operations.md shows the form with `drop: [ALL]` and NET_ADMIN, SYS_ADMIN for clusters with a device plugin.
            privileged: true
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: config
              mountPath: /etc/roomfence/config
              readOnly: true
            - name: keys
              mountPath: /etc/roomfence/keys
              readOnly: true
            - name: witness
              mountPath: /etc/roomfence/witness
              readOnly: true
            # What this node promised: fsynced before it is answered. Losing it makes the node a stranger that must join again.
            - name: state
              mountPath: /var/lib/roomfence
            # The watchdog, also one whose driver is loaded later (softdog). Not over the container's own /dev: the runtime would leave files of its
            # own in the host's.
            - name: dev
              mountPath: /host/dev
            # Written to: cgroup.freeze and cgroup.kill of pods that can write shared storage.
            - name: cgroup
              mountPath: /host/cgroup
            # Which pods there are, without the API server. HostToContainer: else this mount namespace would hold on to the volumes of pods that
            # have gone, and DRBD could not be demoted.
            - name: kubelet
              mountPath: /var/lib/kubelet
              readOnly: true
              mountPropagation: HostToContainer
            # drbdsetup writes a lock file of its own, /var/lock/drbd-147-MINOR, before resume-io, outdate and detach. Where it cannot, it does
            # nothing and exits with 20: the surviving room's volumes stay frozen. /var/lock is a link to /run/lock in the image.
            - name: lock
              mountPath: /run/lock
      volumes:
        # Of the pod alone: no other program on the host may name a minor of DRBD while the agent is at it, and none that does asks this file.
        - name: lock
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        - name: config
          configMap:
            name: roomfence
        - name: keys
          secret:
            secretName: roomfence-key
            # Octal 0400: the agent refuses a key that others may read.
            defaultMode: 0400
        - name: witness
          secret:
            secretName: roomfence-witness-client
            defaultMode: 0400
        - name: state
          hostPath:
            path: /var/lib/roomfence
            type: DirectoryOrCreate
        - name: dev
          hostPath:
            path: /dev
            type: Directory
        - name: cgroup
          hostPath:
            path: /sys/fs/cgroup
            type: Directory
        - name: kubelet
          hostPath:
            path: /var/lib/kubelet
            type: Directory
