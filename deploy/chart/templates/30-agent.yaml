# One agent on every node that has the room label, control plane nodes included. Before it: the key (deploy/examples/key-secret.yaml) and the
# witness's certificate authority and token (deploy/examples/witness-secret.yaml).
{{- $config := .Values.config }}
{{- if and (not .Values.isPrivileged) (eq $config.containment.rebootMethod "sysrq") }}
{{- fail "isPrivileged is false, so there is no /proc/sysrq-trigger to write to: set config.containment.rebootMethod to none, and config.watchdog.device to what the device plugin gives" }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: roomfence
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: roomfence
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: roomfence
      app.kubernetes.io/component: agent
  updateStrategy:
    type: {{ .Values.updateStrategy.type }}
    {{- if eq .Values.updateStrategy.type "RollingUpdate" }}
    rollingUpdate:
      # One voter at a time.
      maxUnavailable: {{ .Values.updateStrategy.maxUnavailable }}
    {{- end }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: roomfence
        app.kubernetes.io/component: agent
      annotations:
        {{- if .Values.monitoring.scrapeAnnotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ $config.observe.port | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        kubectl.kubernetes.io/default-container: agent
    spec:
      serviceAccountName: roomfence
      {{- with include "roomfence.pullSecrets" . }}{{ . | trim | nindent 6 }}{{- end }}
      priorityClassName: {{ .Values.priorityClassName }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: {{ .Values.roomLabel }}
                    operator: Exists
                  # There is no image for others.
                  - key: kubernetes.io/arch
                    operator: In
                    values: [amd64]
      tolerations:
        # A fenced, unreachable or cordoned node needs its agent most.
        {{- toYaml .Values.tolerations | nindent 8 }}
      # Heartbeats leave from the node's own address and must not depend on the pod network, which dies with what it is to watch.
      hostNetwork: true
      # Names are resolved by the host: the cluster's DNS is one of the things that a fence brings back.
      dnsPolicy: Default
      # Not needed: pods are found through their cgroups. `containment.form: processGroup` would need it.
      hostPID: {{ eq $config.containment.form "processGroup" }}
      enableServiceLinks: false
      # The agent takes up to 10 s to have a majority acknowledge that it closes its watchdog, or to pause what runs.
      terminationGracePeriodSeconds: 30
      {{- if and .Values.bootGuard.enabled (not $config.isDryRun) }}
      initContainers:
        # Installs the boot guard on the host. The agent starts even if this fails.
        - name: boot-guard
          image: {{ include "roomfence.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - >-
              roomfence boot-guard-install --config /etc/roomfence/config/roomfence.yaml --units /host/units{{ regexReplaceAll "^/[^/]+" .Values.bootGuard.unitsDirectory "" }}
              --state-directory {{ .Values.host.stateDirectory }} --cgroup-root {{ .Values.host.cgroupDirectory }} || true
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: NODE_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
          securityContext:
            # The host's units belong to root.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: config
              mountPath: /etc/roomfence/config
              readOnly: true
            - name: state
              mountPath: /var/lib/roomfence
            - name: units
              mountPath: /host/units
      {{- end }}
      containers:
        - name: agent
          image: {{ include "roomfence.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
              containerPort: {{ $config.observe.port }}
              hostPort: {{ $config.observe.port }}
              protocol: TCP
            {{- range $index, $path := $config.paths }}
            - name: heartbeat{{ if $index }}-{{ $index }}{{ end }}
              containerPort: {{ $path.listenPort }}
              hostPort: {{ $path.listenPort }}
              protocol: UDP
            {{- end }}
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
            {{- with .Values.resources.requests }}
            requests:
              {{- toYaml . | nindent 14 }}
            {{- end }}
            # No limit of the CPU: an agent that is throttled pets its watchdog late, and a healthy node reboots.
            {{- with .Values.resources.limits }}
            limits:
              {{- toYaml . | nindent 14 }}
            {{- end }}
          securityContext:
            # Root: cgroup.freeze and cgroup.kill of other pods, /dev/watchdog, /proc/sysrq-trigger and the kubelet's directory belong to root.
            runAsUser: 0
            {{- if .Values.isPrivileged }}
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
            {{- else }}
            # The watchdog comes from a device plugin, and there is no reset but that. drbdsetup needs both capabilities.
            allowPrivilegeEscalation: false
            seccompProfile:
              type: RuntimeDefault
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, SYS_ADMIN]
            {{- end }}
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: config
              mountPath: /etc/roomfence/config
              readOnly: true
            - name: keys
              mountPath: /etc/roomfence/keys
              readOnly: true
            {{- if eq .Values.witness.kind "http" }}
            - name: witness
              mountPath: /etc/roomfence/witness
              readOnly: true
            {{- end }}
            {{- if .Values.bmcs.secretName }}
            - name: bmc
              mountPath: /etc/roomfence/bmc
              readOnly: true
            {{- end }}
            # What this node promised: fsynced before it is answered. Losing it makes the node a stranger that must join again.
            - name: state
              mountPath: /var/lib/roomfence
            {{- if .Values.isPrivileged }}
            # The watchdog, also one whose driver is loaded later (softdog). Not over the container's own /dev: the runtime would leave files of its
            # own in the host's.
            - name: dev
              mountPath: /host/dev
            {{- end }}
            # Written to: cgroup.freeze and cgroup.kill of pods that can write shared storage.
            - name: cgroup
              mountPath: /host/cgroup
            # Which pods there are, without the API server. HostToContainer: else this mount namespace would hold on to the volumes of pods that
            # have gone, and DRBD could not be demoted.
            - name: kubelet
              mountPath: {{ .Values.host.kubeletDirectory }}
              readOnly: true
              mountPropagation: HostToContainer
            # drbdsetup writes a lock file of its own, /var/lock/drbd-147-MINOR, before resume-io, outdate and detach. Where it cannot, it does
            # nothing and exits with 20: the surviving room's volumes stay frozen. /var/lock is a link to /run/lock in the image.
            - name: lock
              mountPath: /run/lock
      volumes:
        {{- if and .Values.bootGuard.enabled (not $config.isDryRun) }}
        # The top-level directory, for the init container only: a host without systemd lacks the units directory, and its agent must start.
        - name: units
          hostPath:
            path: {{ regexFind "^/[^/]+" .Values.bootGuard.unitsDirectory }}
            type: Directory
        {{- end }}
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
            secretName: {{ .Values.keys.secretName }}
            # Octal 0400: the agent refuses a key that others may read.
            defaultMode: 0400
        {{- if eq .Values.witness.kind "http" }}
        - name: witness
          secret:
            secretName: {{ .Values.witness.secretName }}
            defaultMode: 0400
        {{- end }}
        {{- with .Values.bmcs.secretName }}
        - name: bmc
          secret:
            secretName: {{ . }}
            defaultMode: 0400
        {{- end }}
        - name: state
          hostPath:
            path: {{ .Values.host.stateDirectory }}
            type: DirectoryOrCreate
        {{- if .Values.isPrivileged }}
        - name: dev
          hostPath:
            path: {{ .Values.host.deviceDirectory }}
            type: Directory
        {{- end }}
        - name: cgroup
          hostPath:
            path: {{ .Values.host.cgroupDirectory }}
            type: Directory
        - name: kubelet
          hostPath:
            path: {{ .Values.host.kubeletDirectory }}
            type: Directory
