{{- include "roomfence.prepare" . }}
{{- if .Values.init.enabled }}
# `roomfence init` creates the first membership once all agents are running. In an initialised cluster it changes nothing.
# These objects can be deleted afterwards.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: roomfence-init
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "init" "-1") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence-init
  {{- include "roomfence.hook" (list . "init" "-1") | nindent 2 }}
rules:
  # The rooms, and the identity that each agent publishes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  # Leftovers of an earlier installation.
  - apiGroups: [roomfence.io]
    resources: [fences, operatorrequests]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: roomfence-init
  {{- include "roomfence.hook" (list . "init" "-1") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: roomfence-init
subjects:
  - kind: ServiceAccount
    name: roomfence-init
    namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: roomfence-init
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "init" "-1") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-genesis]
    verbs: [get, delete]
  # The roll call asks each agent which peers it hears.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-roll-call]
    verbs: [get, delete]
  # RBAC cannot limit create to names. An admission policy does that.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: roomfence-init
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "init" "-1") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: roomfence-init
subjects:
  - kind: ServiceAccount
    name: roomfence-init
    namespace: {{ .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: roomfence-init
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "init" "0") | nindent 2 }}
spec:
  backoffLimit: 20
  # A Job cannot be changed, so it must be gone before the next version is applied.
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "roomfence.labels" (list . .Values.podLabels) | nindent 8 }}
        app.kubernetes.io/component: init
    spec:
      serviceAccountName: roomfence-init
      # Use the same names and routes to the witness as the agents do.
      hostNetwork: true
      dnsPolicy: Default
      {{- include "roomfence.jobPod" . | nindent 6 }}
      containers:
        - name: init
          {{- include "roomfence.jobContainer" . | nindent 10 }}
          args: [init, --config, /etc/roomfence/config/roomfence.yaml, --wait=240
            {{- with include "roomfence.text" .Values.init.preferredRoom }}, --preferred-room, {{ . | quote }}{{ end }}
            {{- range .Values.init.accept }}, --accept, {{ . | quote }}{{ end }}
            {{- with .Values.init.acceptedBy }}, --by, {{ . | quote }}{{ end }}]
          env:
            # The configuration refers to these, but init does not use them.
            - { name: NODE_NAME, value: init }
            - { name: NODE_IP, value: 127.0.0.1 }
          volumeMounts:
            - { name: config, mountPath: /etc/roomfence/config, readOnly: true }
            {{- if eq .Values.witness.kind "http" }}
            - { name: witness, mountPath: /etc/roomfence/witness, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: roomfence
        {{- if eq .Values.witness.kind "http" }}
        - name: witness
          secret:
            secretName: {{ include "roomfence.text" .Values.witness.secretName | toYaml }}
            defaultMode: 0440
        {{- end }}
{{- end }}
