# Rendered from deploy/chart/templates/10-rbac.yaml (npm run render): what is to last is changed there.
# The rights of the agents, each used and no more: test/deploy compares this file with the list in src/failover/run/rbac.ts and with what
# src/agent asks for. A 403 is reported with the rule that is missing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: roomfence
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence
  labels:
    app.kubernetes.io/name: roomfence
rules:
  # Rooms are read from node labels; taints, the un-fence annotation and the agent's statement (roomfence.io/agent) are on the Node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch]
  # Pods of fenced nodes are deleted with their uid as precondition; blocked and opted-out ones get tolerations without a time limit.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, patch, delete]
  # A pod of a Job is marked as failed before it is deleted: a Job counts a pod only when it has ended.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  # Which DRBD resource stands behind a claim.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list, watch]
  # Watched until those of fenced nodes are gone; Kubernetes itself removes them.
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [list, watch]
  # Leader elections whose holder died with a fenced node are released, so that standbys lead in a second.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  # get, of a VM and its instance: an un-fence looks at each Manual VM that the fence had killed before it starts it again.
  - apiGroups: [kubevirt.io]
    resources: [virtualmachines]
    verbs: [get, list, watch]
  # skipStartBackoff: clears the back-off of a VM that was starting when its node died.
  - apiGroups: [kubevirt.io]
    resources: [virtualmachines/status]
    verbs: [patch]
  # patch: touches an instance that KubeVirt overlooked; delete: only for runStrategy Once with onceVms: restart.
  - apiGroups: [kubevirt.io]
    resources: [virtualmachineinstances]
    verbs: [get, list, watch, patch, delete]
  # VMs with runStrategy Manual that ran before their node died.
  - apiGroups: [subresources.kubevirt.io]
    resources: [virtualmachines/start]
    verbs: [update]
  # The record of each fence, from which any other agent can go on.
  - apiGroups: [roomfence.io]
    resources: [fences]
    verbs: [get, list, create]
  - apiGroups: [roomfence.io]
    resources: [fences/status]
    verbs: [patch]
  # What operators ask for from a workstation. Agents read it and reply; they cannot make one.
  - apiGroups: [roomfence.io]
    resources: [operatorrequests]
    verbs: [list, watch]
  - apiGroups: [roomfence.io]
    resources: [operatorrequests/status]
    verbs: [patch]
  # Where Medik8s is installed: whether it would delete what a fence holds.
  - apiGroups: [self-node-remediation.medik8s.io]
    resources: [selfnoderemediationtemplates]
    verbs: [list]
  # Where Longhorn is installed: which replica of a volume was current.
  - apiGroups: [longhorn.io]
    resources: [engines, replicas]
    verbs: [list]
  # Whether 15-admission.yaml is in force: without it nobody knows who wrote a confirmation, and none is believed.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: roomfence
  labels:
    app.kubernetes.io/name: roomfence
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: roomfence
subjects:
  - kind: ServiceAccount
    name: roomfence
    namespace: roomfence
---
# Genesis, which `roomfence init` made once, and its roll call before that: read by an agent with an empty disk.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: roomfence
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-genesis, roomfence-roll-call]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: roomfence
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: roomfence
subjects:
  - kind: ServiceAccount
    name: roomfence
    namespace: roomfence
