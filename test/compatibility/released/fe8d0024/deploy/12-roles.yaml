# Rendered from deploy/chart/templates/12-roles.yaml (npm run render): what is to last is changed there.
# The rights of operators. Who may confirm a death, un-fence, suspend fencing or move a node to another room has these verbs of fences, which no call
# to the API server has by itself: 15-admission.yaml asks the authorizer for them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence-operator
  labels:
    app.kubernetes.io/name: roomfence
rules:
  # patch: a death is confirmed on its Fence. Nothing else of a Fence can be changed but its labels and annotations.
  - apiGroups: [roomfence.io]
    resources: [fences]
    verbs: [get, list, watch, patch]
  # For all that is asked of roomfence from a workstation.
  - apiGroups: [roomfence.io]
    resources: [operatorrequests]
    verbs: [get, list, watch, create, delete]
  # confirm: a death. unfence: our annotations on a Node, and our taints. maintain: maintenance, and fencing suspended or resumed.
  # relabel: another room for a node.
  - apiGroups: [roomfence.io]
    resources: [fences]
    verbs: [confirm, unfence, maintain, relabel]
  # An un-fence is requested by an annotation of the Node. RBAC cannot tell it from the rest of the Node: give this role to few.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch]
---
# What was fenced and how far it is, for whoever may look.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence-view
  labels:
    app.kubernetes.io/name: roomfence
    # Kubernetes takes all of view into edit and admin, too.
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [roomfence.io]
    resources: [fences, operatorrequests]
    verbs: [get, list, watch]
