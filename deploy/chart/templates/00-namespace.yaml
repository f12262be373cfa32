{{- include "roomfence.prepare" . }}
{{- if .Values.plainManifests }}
# roomfence's own namespace. Its agents control the host, which Pod Security calls privileged; nothing else belongs in here.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $) | nindent 4 }}
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/warn: privileged
    pod-security.kubernetes.io/audit: privileged
{{- end }}
