{{- include "roomfence.prepare" . }}
{{- with .Values.monitoring.podMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: roomfence
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $ .labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: roomfence
      app.kubernetes.io/component: agent
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .interval }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: roomfence
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $ .labels) | nindent 4 }}
spec:
  {{- $.Files.Get "files/alerts/roomfence.rules.yaml" | replace "runbook_url: docs/runbook.md" (print "runbook_url: " .runbookUrl) | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
{{- range $path, $text := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: roomfence-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "roomfence.labels" (list $ $.Values.monitoring.dashboards.labels) | nindent 4 }}
data:
  {{ base $path }}: |
    {{- toString $text | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
