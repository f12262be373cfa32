{{- /* A scalar as text. Helm reads numbers as floats, and would print 20260101 as 2.0260101e+07. */}}
{{- define "roomfence.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{- define "roomfence.image" -}}
{{- with .Values.image }}
{{- if regexMatch "[:@]" (base .repository) }}
{{- fail "image.repository must not contain a tag or a digest: set image.tag or image.digest" }}
{{- end }}
{{- with .registry }}{{ . }}/{{ end }}{{ .repository }}:{{ include "roomfence.text" .tag | default $.Chart.AppVersion }}{{ with .digest }}@{{ . }}{{ end }}
{{- end }}
{{- end }}

{{- define "roomfence.pullSecrets" -}}
{{- with concat .Values.image.pullSecrets .Values.imagePullSecrets }}
imagePullSecrets:
{{- range . }}
  - name: {{ if kindIs "map" . }}{{ .name | quote }}{{ else }}{{ . | quote }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A mapping with each value as text. */}}
{{- define "roomfence.texts" -}}
{{- $texts := dict }}
{{- range $key, $value := . }}{{ $_ := set $texts $key (include "roomfence.text" $value) }}{{ end }}
{{- toYaml $texts }}
{{- end }}

{{- /* Takes the root context, and optionally more labels. Selectors depend on the name and the component, so those cannot be overridden. */}}
{{- define "roomfence.labels" -}}
{{- $labels := deepCopy (first .).Values.commonLabels }}
{{- range rest . }}{{ $labels = mergeOverwrite $labels . }}{{ end }}
{{- include "roomfence.texts" (set (omit $labels "app.kubernetes.io/component") "app.kubernetes.io/name" "roomfence") }}
{{- end }}

{{- define "roomfence.agentUser" -}}
system:serviceaccount:{{ .Release.Namespace }}:roomfence
{{- end }}

{{- /* Labels and annotations of a hook. Takes the root context, the component and the weight. Helm deletes the objects when all have succeeded. */}}
{{- define "roomfence.hook" -}}
{{- $root := index . 0 -}}
labels:
  {{- include "roomfence.labels" (list $root) | nindent 2 }}
  app.kubernetes.io/component: {{ index . 1 }}
{{- if not $root.Values.plainManifests }}
annotations:
  helm.sh/hook: {{ eq (index . 1) "key" | ternary "pre-install,pre-upgrade" "post-install,post-upgrade" }}
  helm.sh/hook-weight: {{ index . 2 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}

{{- define "roomfence.jobPod" -}}
restartPolicy: Never
enableServiceLinks: false
{{- include "roomfence.pullSecrets" . }}
nodeSelector:
  kubernetes.io/arch: amd64
tolerations:
  - { key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule }
securityContext:
  runAsNonRoot: true
  {{- /* OpenShift assigns the ids itself. */}}
  {{- if not .Values.openshift.enabled }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{- define "roomfence.jobContainer" -}}
image: {{ include "roomfence.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources:
  requests: { cpu: 50m, memory: 96Mi }
  limits: { memory: 256Mi }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}
