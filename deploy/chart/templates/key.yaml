{{- include "roomfence.prepare" . }}
{{- if and .Values.keys.create (not (lookup "v1" "Secret" .Release.Namespace (include "roomfence.text" .Values.keys.secretName))) }}
# Creates the heartbeat key before the agents start. A random value in a template would change at every Argo CD sync.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: roomfence-key
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "key" "-1") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: roomfence-key
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "key" "-1") | nindent 2 }}
rules:
  # The Job cannot read or replace a Secret.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  # An initialised cluster gets no new key.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-genesis]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: roomfence-key
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "key" "-1") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: roomfence-key
subjects:
  - kind: ServiceAccount
    name: roomfence-key
    namespace: {{ .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: roomfence-key
  namespace: {{ .Release.Namespace }}
  {{- include "roomfence.hook" (list . "key" "0") | nindent 2 }}
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        {{- include "roomfence.labels" (list . .Values.podLabels) | nindent 8 }}
        app.kubernetes.io/component: key
    spec:
      serviceAccountName: roomfence-key
      {{- include "roomfence.jobPod" . | nindent 6 }}
      containers:
        - name: key
          {{- include "roomfence.jobContainer" . | nindent 10 }}
          args: [create-key, {{ .Release.Namespace | quote }}, {{ include "roomfence.text" .Values.keys.secretName | quote }}]
{{- end }}
