{{- include "roomfence.prepare" . }}
# One agent runs on every node that has the room label, including control plane nodes.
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
    {{- include "roomfence.labels" (list $) | nindent 4 }}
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
      maxUnavailable: {{ dig "rollingUpdate" "maxUnavailable" .Values.updateStrategy.maxUnavailable .Values.updateStrategy }}
    {{- end }}
  template:
    metadata:
      labels:
        {{- include "roomfence.labels" (list . .Values.podLabels) | nindent 8 }}
        app.kubernetes.io/component: agent
      annotations:
        {{- if .Values.monitoring.scrapeAnnotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ $config.observe.port | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- include "roomfence.texts" . | nindent 8 }}
        {{- end }}
        {{- if not .Values.plainManifests }}
        # Agents read their configuration only when they start.
        checksum/config: {{ include (print .Template.BasePath "/20-config.yaml") . | sha256sum }}
        {{- end }}
        kubectl.kubernetes.io/default-container: agent
    spec:
      serviceAccountName: roomfence
      {{- with include "roomfence.pullSecrets" . }}{{ . | trim | nindent 6 }}{{- end }}
      priorityClassName: {{ .Values.priorityClassName }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- include "roomfence.texts" . | nindent 8 }}
      {{- end }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: {{ .Values.roomLabel }}
                    operator: Exists
                  # The image is built for x86-64 only.
                  - key: kubernetes.io/arch
                    operator: In
                    values: [amd64]
      tolerations:
        # A fenced, unreachable or cordoned node needs its agent most.
        {{- toYaml .Values.tolerations | nindent 8 }}
      # Heartbeats must not depend on the pod network.
      hostNetwork: true
      # Use the host's resolver, because the cluster's DNS may be in the lost room.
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
            # The agent looks for its own pod in the kubelet's directory and cgroups. This shows that it can see the other pods.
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
          # Only a stalled event loop is unhealthy. An agent without a permit is healthy, and must not be restarted for it.
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rollout stops at an agent that has an invalid configuration or that has lost its permit.
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- with .Values.resources.requests }}
            requests:
              {{- toYaml . | nindent 14 }}
            {{- end }}
            # No CPU limit: an agent that is throttled pets its watchdog late, and a healthy node reboots.
            {{- with .Values.resources.limits }}
            limits:
              {{- toYaml . | nindent 14 }}
            {{- end }}
          securityContext:
            # Root: cgroup.freeze and cgroup.kill of other pods, /dev/watchdog, /proc/sysrq-trigger and the kubelet's directory belong to root.
            runAsUser: 0
            {{- if .Values.isPrivileged }}
            # Privileged mode is needed for:
            # - /dev/watchdog (arm and pet it): the device cgroup of a container lets no device through that a device plugin did not hand out.
            # - /proc/sysrq-trigger (the reset of a node that cannot be contained): container runtimes mount it read-only, whatever the
            #   capabilities are.
            # - drbdsetup (read the state; disconnect, resume-io, secondary --force): netlink of the DRBD module, which asks for
            #   CAP_NET_ADMIN in the host's network namespace, and CAP_SYS_ADMIN for secondary --force and resume-io.
            # - cgroup.freeze and cgroup.kill of other pods: a writable mount of the host's cgroup v2, below.
            # With privileged, Kubernetes ignores seccomp profiles and dropped capabilities, so none are listed here that would not hold.
            # Clusters with a device plugin can set isPrivileged to false (docs/reference/values.md).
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
            # The node's protocol state. A node that loses it must join again.
            - name: state
              mountPath: /var/lib/roomfence
            {{- if .Values.isPrivileged }}
            # The watchdog, also one whose driver is loaded later (softdog). Not over the container's own /dev: the runtime would leave files of its
            # own in the host's.
            - name: dev
              mountPath: /host/dev
            {{- end }}
            # To enter the network namespace that DRBD runs in. By default, Piraeus uses that of its satellite pod.
            # Also the way to the host's /run, where the agent removes KubeVirt's records of the VMs that a fence has killed.
            - name: proc
              mountPath: /host/proc
              readOnly: true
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
        # The lock files of drbdsetup, private to this pod.
        - name: lock
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        - name: config
          configMap:
            name: roomfence
        - name: keys
          secret:
            secretName: {{ include "roomfence.text" .Values.keys.secretName | toYaml }}
            # Octal 0400: the agent refuses a key that others may read.
            defaultMode: 0400
        {{- if eq .Values.witness.kind "http" }}
        - name: witness
          secret:
            secretName: {{ include "roomfence.text" .Values.witness.secretName | toYaml }}
            defaultMode: 0400
        {{- end }}
        {{- with .Values.bmcs.secretName }}
        - name: bmc
          secret:
            secretName: {{ . | quote }}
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
        - name: proc
          hostPath:
            path: /proc
            type: Directory
        - name: cgroup
          hostPath:
            path: {{ .Values.host.cgroupDirectory }}
            type: Directory
        - name: kubelet
          hostPath:
            path: {{ .Values.host.kubeletDirectory }}
            type: Directory
