{{- include "roomfence.prepare" . }}
{{- if .Values.openshift.enabled }}
{{- range $account, $constraint := dict "roomfence" "privileged" "roomfence-init" "hostnetwork-v2" }}
---
# OpenShift and OKD admit a pod that uses its host only if its service account may use a matching SecurityContextConstraints object.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}-scc
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:openshift:scc:{{ $constraint }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- end }}
