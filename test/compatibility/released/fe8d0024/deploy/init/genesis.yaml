# Rendered from deploy/chart/templates/init.yaml (npm run render): what is to last is changed there.
# `roomfence init`, once, when every agent runs (kubectl -n roomfence get pods): makes epoch 0, create-only in the cluster and in the witness.
# CHANGE ME: --preferred-room. Then
#
#   kubectl apply -f deploy/init/ && kubectl -n roomfence logs -f job/roomfence-init
#
# Running it again changes nothing. Afterwards it may be deleted; its rights go with it: kubectl delete -f deploy/init/
apiVersion: v1
kind: ServiceAccount
metadata:
  name: roomfence-init
  namespace: roomfence
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: roomfence-init
rules:
  # Rooms, and what each agent says of itself.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: roomfence-init
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: roomfence-init
subjects:
  - kind: ServiceAccount
    name: roomfence-init
    namespace: roomfence
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: roomfence-init
  namespace: roomfence
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-genesis]
    verbs: [get]
  # The question whom each agent hears, which goes when it is answered.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [roomfence-roll-call]
    verbs: [get, delete]
  # RBAC knows no names when something is created.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: roomfence-init
  namespace: roomfence
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: roomfence-init
subjects:
  - kind: ServiceAccount
    name: roomfence-init
    namespace: roomfence
---
apiVersion: batch/v1
kind: Job
metadata:
  name: roomfence-init
  namespace: roomfence
  labels:
    app.kubernetes.io/name: roomfence
    app.kubernetes.io/component: init
spec:
  backoffLimit: 20
  template:
    metadata:
      labels:
        app.kubernetes.io/name: roomfence
        app.kubernetes.io/component: init
    spec:
      serviceAccountName: roomfence-init
      restartPolicy: Never
      # As the agents: the witness is found by the host's names and on the host's ways. Where init reaches it, they do.
      hostNetwork: true
      dnsPolicy: Default
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: init
          image: roomfence:0.1.0
          imagePullPolicy: IfNotPresent
          args: [init, --config, /etc/roomfence/config/roomfence.yaml, --preferred-room, room-a]
          env:
            # Only the names of the configuration are used here: cluster, room label and witness.
            - { name: NODE_NAME, value: init }
            - { name: NODE_IP, value: 127.0.0.1 }
          resources:
            requests: { cpu: 50m, memory: 96Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: config, mountPath: /etc/roomfence/config, readOnly: true }
            - { name: witness, mountPath: /etc/roomfence/witness, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: roomfence
        - name: witness
          secret:
            secretName: roomfence-witness-client
            defaultMode: 0440
