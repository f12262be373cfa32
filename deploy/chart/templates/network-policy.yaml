{{- include "roomfence.prepare" . }}
{{- if .Values.networkPolicy.enabled }}
# NetworkPolicies do not apply to the host's network, which the agents use. Protect their ports with a firewall (docs/access.md).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: roomfence-init
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: roomfence
      app.kubernetes.io/component: init
  policyTypes: [Ingress]
{{- end }}
