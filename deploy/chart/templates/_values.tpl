{{- /*
Completes .Values in place. Every template calls it first.
`helm upgrade --reuse-values` passes the old chart's defaults and none of this chart's, so missing keys are filled in here.
*/}}
{{- define "roomfence.prepare" }}
{{- if not .Values.isPrepared }}
{{- $_ := set .Values "isPrepared" true }}
{{- include "roomfence.fillIn" (list .Values (.Files.Get "files/defaults.yaml" | fromYaml)) }}
{{- if eq .Values.witness.kind "auto" }}
{{- $_ = set .Values.witness "kind" (empty .Values.witness.url | ternary "none" "http") }}
{{- end }}
{{- if and (eq .Values.witness.kind "http") (not .Values.witness.url) }}
{{- fail "witness.kind is http, so witness.url is required" }}
{{- end }}
{{- /* A missing Secret would leave the first restarted node without an agent. The ConfigMap shows that this is an upgrade with a cluster to look at. */}}
{{- $secret := include "roomfence.text" .Values.witness.secretName }}
{{- if and (eq .Values.witness.kind "http") (lookup "v1" "ConfigMap" .Release.Namespace "roomfence") (not (lookup "v1" "Secret" .Release.Namespace $secret)) }}
{{- fail (printf "witness.url is set, but Secret %s/%s does not exist. Run the kubectl line that `roomfence witness --install` printed." .Release.Namespace $secret) }}
{{- end }}
{{- if kindIs "bool" .Values.init.preferredRoom }}
{{- fail "YAML read init.preferredRoom as true or false. Put the name in quotes, or use --set-string." }}
{{- end }}
{{- if eq (toString .Values.openshift.enabled) "auto" }}
{{- $_ = set .Values.openshift "enabled" (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- end }}
{{- if not .Values.host.kubeletDirectory }}
{{- $_ = set .Values.host "kubeletDirectory" (include "roomfence.kubeletDirectory" .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Some mappings are not entered, because users remove their keys by setting them to null. */}}
{{- define "roomfence.fillIn" }}
{{- $values := first . }}
{{- range $key, $default := last . }}
{{- if kindIs "invalid" (index $values $key) }}
{{- $_ := set $values $key $default }}
{{- else if and (kindIs "map" $default) (not (has $key (list "resources" "labels" "watchdog"))) }}
{{- include "roomfence.fillIn" (list (index $values $key) $default) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Detects the kubelet's directory. In order of precedence: what the installed agents use, the distribution, where a running CSI driver registers, the
default. Without a cluster, as in `helm template`, lookup finds nothing.
*/}}
{{- define "roomfence.kubeletDirectory" }}
{{- $installed := "" }}
{{- $byDistribution := "" }}
{{- $byDriver := "" }}
{{- range $set := (lookup "apps/v1" "DaemonSet" "" "").items }}
{{- range $set.spec.template.spec.volumes }}
{{- $path := dig "hostPath" "path" "" . | clean }}
{{- if and (eq $set.metadata.namespace $.Release.Namespace) (eq $set.metadata.name "roomfence") (eq .name "kubelet") }}
{{- $installed = $path }}
{{- else if and (regexMatch "^/[A-Za-z0-9._/-]+/plugins_registry$" $path) (dig "status" "numberReady" 0 $set) }}
{{- $byDriver = dir $path }}
{{- end }}
{{- end }}
{{- end }}
{{- range (lookup "v1" "Node" "" "").items }}
{{- if contains "k0s" (dig "status" "nodeInfo" "kubeletVersion" "" .) }}
{{- $byDistribution = "/var/lib/k0s/kubelet" }}
{{- else if dig "metadata" "labels" "microk8s.io/cluster" "" . }}
{{- $byDistribution = "/var/snap/microk8s/common/var/lib/kubelet" }}
{{- end }}
{{- end }}
{{- coalesce $installed $byDistribution $byDriver "/var/lib/kubelet" }}
{{- end }}
