{{- include "roomfence.prepare" . }}
{{- if or .Values.plainManifests (dig "networkFence" "classes" dict .Values.config) }}
# Only where storages are closed to fenced nodes (docs/integrations/storage-hooks.md, "Network fence"): whoever has these rights can take the storage from any node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence-network-fence
  labels:
    {{- include "roomfence.labels" (list $) | nindent 4 }}
rules:
  # By which addresses a storage knows the nodes, and which storage a class closes.
  - apiGroups: [csiaddons.openshift.io]
    resources: [csiaddonsnodes, networkfenceclasses]
    verbs: [list]
  # One for each fence of a node: made, taken back with the un-fence, and deleted.
  - apiGroups: [csiaddons.openshift.io]
    resources: [networkfences]
    verbs: [list, create, patch, delete]
  # Whether ceph-csi writes from another network namespace, whose addresses a network fence would miss.
  - apiGroups: ['']
    resources: [configmaps]
    resourceNames: [ceph-csi-config, rook-ceph-csi-config]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: roomfence-network-fence
  labels:
    {{- include "roomfence.labels" (list $) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: roomfence-network-fence
subjects:
  - kind: ServiceAccount
    name: roomfence
    namespace: {{ .Release.Namespace }}
{{- end }}
