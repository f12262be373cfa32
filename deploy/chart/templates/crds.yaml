{{- include "roomfence.prepare" . }}
{{- /* As templates, so that an upgrade brings their new fields. */}}
{{- if .Values.crds.enabled }}
{{- range $path, $text := .Files.Glob "files/crds/*.yaml" }}
{{- $definition := fromYaml (toString $text) }}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false") }}
{{- $_ = set $definition.metadata "labels" (include "roomfence.labels" (list $) | fromYaml) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
