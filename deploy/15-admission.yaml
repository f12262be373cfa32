# Rendered from deploy/chart/templates/15-admission.yaml (npm run render): do not edit.
# RBAC cannot limit access to single fields, so these policies do.
# The agents' rights are in 10-rbac.yaml, and the operators' verbs in 12-roles.yaml.
# Every denial is a 403, because agents treat 409 and 422 as a lost race.
#
# The right to patch a Node, which every kubelet has, is not enough to make operator requests.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-nodes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      # nodes/status can also change annotations and labels.
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    # roomfence-agent-nodes covers the agents.
    - name: not-an-agent
      expression: request.userInfo.username != 'system:serviceaccount:roomfence:roomfence'
  variables:
    # There is no old object at CREATE.
    - name: before
      expression: 'oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})'
    - name: after
      expression: object.metadata.?annotations.orValue({})
    - name: changed
      expression: >-
        (variables.before.map(key, key) + variables.after.filter(key, !(key in variables.before)))
        .filter(key, key.startsWith('roomfence.io/') && variables.before[?key] != variables.after[?key])
    - name: fences
      expression: authorizer.group('roomfence.io').resource('fences')
    - name: taintsBefore
      expression: 'oldObject == null ? [] : oldObject.spec.?taints.orValue([])'
    - name: taintsAfter
      expression: object.spec.?taints.orValue([])
    - name: roomBefore
      expression: 'oldObject == null ? "" : oldObject.metadata.?labels[?"topology.kubernetes.io/zone"].orValue("")'
    - name: roomAfter
      expression: 'object.metadata.?labels[?"topology.kubernetes.io/zone"].orValue("")'
  validations:
    # A kubelet can annotate its own Node. Agents accept a confirmation here only while this rule is in force.
    - expression: >-
        !('roomfence.io/confirm-dead' in variables.changed && 'roomfence.io/confirm-dead' in variables.after)
        || variables.fences.check('confirm').allowed()
      reason: Forbidden
      message: 'roomfence.io/confirm-dead: writing it needs the verb confirm on fences.roomfence.io (ClusterRole roomfence-operator)'
    - expression: >-
        variables.changed.all(key, key == 'roomfence.io/confirm-dead' && key in variables.after)
        || variables.fences.check('unfence').allowed()
      reason: Forbidden
      messageExpression: >-
        variables.changed.join(', ') + ': who writes or removes it needs the verb unfence on fences.roomfence.io (ClusterRole roomfence-operator)'
    - expression: >-
        !('roomfence.io/unfence' in variables.changed)
        || variables.after[?'roomfence.io/unfence'].orValue('true').matches('(^|[\\s,])(true|force|fence-[0-9]+)([\\s,]|$)')
      reason: Forbidden
      message: 'roomfence.io/unfence: write true,NAME or fence-7,NAME; past the checks with true,force,NAME'
    # Nobody would reply to it, and it would un-fence the node after its next fence.
    - expression: >-
        !('roomfence.io/unfence' in variables.changed && 'roomfence.io/unfence' in variables.after)
        || variables.taintsAfter.exists(taint, taint.key == 'roomfence.io/fenced')
      reason: Forbidden
      messageExpression: >-
        'roomfence.io/unfence: ' + object.metadata.name + ' is not fenced'
    # A future unfenced-epoch would prevent fences of the node. Removal is allowed, for uninstalling.
    - expression: >-
        !variables.changed.exists(key, key in variables.after && key in
        ['roomfence.io/agent', 'roomfence.io/unfence-answer', 'roomfence.io/unfenced', 'roomfence.io/unfenced-epoch', 'roomfence.io/unfenced-cluster',
        'roomfence.io/excluded-from-remediation'])
      reason: Forbidden
      messageExpression: >-
        variables.changed.join(', ') + ': only agents write this'
    - expression: >-
        variables.taintsBefore.filter(taint, taint.key == 'roomfence.io/fenced' || (taint.key == 'node.kubernetes.io/out-of-service' && taint.?value.orValue('') == 'roomfence'))
        == variables.taintsAfter.filter(taint, taint.key == 'roomfence.io/fenced' || (taint.key == 'node.kubernetes.io/out-of-service' && taint.?value.orValue('') == 'roomfence'))
        || variables.fences.check('unfence').allowed()
      reason: Forbidden
      message: 'taints of roomfence: who writes or removes one needs the verb unfence on fences.roomfence.io (ClusterRole roomfence-operator)'
    # The first label is free: a node without one has no agent and no vote, and kubelets label themselves when they register.
    - expression: >-
        variables.roomBefore == '' || variables.roomBefore == variables.roomAfter || variables.fences.check('relabel').allowed()
      reason: Forbidden
      message: 'topology.kubernetes.io/zone: moving a node to another room needs the verb relabel on fences.roomfence.io (ClusterRole roomfence-operator). If a kubelet gets this error, correct its --node-labels (k3s, RKE2: node-label)'
---
# Confirmations and OperatorRequests need the matching verb, and must name their author.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-confirmations
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [roomfence.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [fences]
      # The schema makes them immutable.
      - apiGroups: [roomfence.io]
        apiVersions: ['*']
        operations: [CREATE]
        resources: [operatorrequests]
  variables:
    - name: isAsked
      expression: >-
        request.resource.resource == 'operatorrequests'
        || (has(object.confirmation) && (oldObject == null || object.?confirmation != oldObject.?confirmation))
    - name: by
      expression: "request.resource.resource == 'operatorrequests' ? object.spec.by : object.?confirmation.?by.orValue('')"
    - name: right
      expression: >-
        request.resource.resource != 'operatorrequests' || object.spec.verb == 'confirm-dead' ? 'confirm'
        : object.spec.verb == 'unfence' ? 'unfence' : 'maintain'
  validations:
    - expression: "!variables.isAsked || authorizer.group('roomfence.io').resource('fences').check(variables.right).allowed()"
      reason: Forbidden
      messageExpression: "'who asks for this needs the verb ' + variables.right + ' on fences.roomfence.io (ClusterRole roomfence-operator)'"
    - expression: '!variables.isAsked || variables.by == request.userInfo.username'
      reason: Forbidden
      messageExpression: "'by is who asks for it, and that is you: ' + request.userInfo.username"
    # Nobody would reply to it.
    - expression: >-
        !variables.isAsked || request.resource.resource == 'operatorrequests' || object.?status.?phase.orValue('') != 'Unfenced'
      reason: Forbidden
      messageExpression: >-
        object.metadata.name + ' is over: its nodes were un-fenced'
---
# On a Node, an agent may change only the two taints of a fence, roomfence's annotations and the exclusion label of Medik8s.
# On a fenced Node, it may also remove entries from status.volumesInUse.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-nodes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
  variables:
    # The node that the token is bound to. An agent's token always has one.
    - name: ownNode
      expression: >-
        has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra
        ? request.userInfo.extra['authentication.kubernetes.io/node-name'][0] : ''
    - name: before
      expression: oldObject.metadata.?annotations.orValue({})
    - name: after
      expression: object.metadata.?annotations.orValue({})
    - name: changed
      expression: >-
        (variables.before.map(key, key) + variables.after.filter(key, !(key in variables.before)))
        .filter(key, key.startsWith('roomfence.io/') && variables.before[?key] != variables.after[?key])
    - name: labelsBefore
      expression: oldObject.metadata.?labels.orValue({})
    - name: labelsAfter
      expression: object.metadata.?labels.orValue({})
  validations:
    - expression: >-
        [variables.before, variables.after].all(one, one.all(key, key.startsWith('roomfence.io/')
        || variables.before[?key] == variables.after[?key]))
      reason: Forbidden
      message: an agent changes no annotation of others
    - expression: >-
        [variables.labelsBefore, variables.labelsAfter].all(one, one.all(key, key == 'remediation.medik8s.io/exclude-from-remediation'
        || variables.labelsBefore[?key] == variables.labelsAfter[?key]))
      reason: Forbidden
      message: of the labels, an agent changes remediation.medik8s.io/exclude-from-remediation alone
    - expression: >-
        oldObject.spec.?taints.orValue([]).filter(taint, !(taint.key == 'roomfence.io/fenced' || (taint.key == 'node.kubernetes.io/out-of-service' && taint.?value.orValue('') == 'roomfence')))
        == object.spec.?taints.orValue([]).filter(taint, !(taint.key == 'roomfence.io/fenced' || (taint.key == 'node.kubernetes.io/out-of-service' && taint.?value.orValue('') == 'roomfence')))
      reason: Forbidden
      message: of the taints, an agent changes roomfence.io/fenced and node.kubernetes.io/out-of-service=roomfence alone
    - expression: >-
        object.spec.?unschedulable == oldObject.spec.?unschedulable
        && object.spec.?providerID == oldObject.spec.?providerID
        && object.spec.?podCIDR == oldObject.spec.?podCIDR
        && object.spec.?podCIDRs == oldObject.spec.?podCIDRs
        && object.spec.?configSource == oldObject.spec.?configSource
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      reason: Forbidden
      message: of a Node, an agent changes taints and annotations of roomfence alone
    - expression: >-
        !('roomfence.io/agent' in variables.changed) || variables.ownNode == '' || variables.ownNode == object.metadata.name
      reason: Forbidden
      message: 'roomfence.io/agent: an agent writes that of its own node alone'
    - expression: >-
        !('roomfence.io/confirm-dead' in variables.changed) || variables.after[?'roomfence.io/confirm-dead'].orValue('rejected: ').matches('^(accepted|rejected): ')
      reason: Forbidden
      message: 'roomfence.io/confirm-dead: an agent can only answer or remove it'
    - expression: >-
        request.?subResource.orValue('') != 'status'
        || (oldObject.spec.?taints.orValue([]).exists(taint, taint.key == 'roomfence.io/fenced')
        && object.status.?volumesInUse.orValue([]).all(volume, volume in oldObject.status.?volumesInUse.orValue([]))
        && dyn(object.status).all(key, key == 'volumesInUse' || (key in dyn(oldObject.status) && dyn(object.status)[key] == dyn(oldObject.status)[key]))
        && dyn(oldObject.status).all(key, key == 'volumesInUse' || key in dyn(object.status)))
      reason: Forbidden
      message: in the status of a Node, an agent may only remove entries from volumesInUse, and only while the node is fenced
---
# An agent may change only the tolerations of a pod that must stay, and the status of a pod whose node has stopped.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-pods
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      # Of the subresources, RBAC grants only status.
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods, pods/*]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
  variables:
    # The node that the token is bound to. An agent's token always has one.
    - name: ownNode
      expression: >-
        has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra
        ? request.userInfo.extra['authentication.kubernetes.io/node-name'][0] : ''
    - name: tolerationsBefore
      expression: oldObject.spec.?tolerations.orValue([])
    - name: tolerationsAfter
      expression: object.spec.?tolerations.orValue([])
  validations:
    # A node that is fenced executes no fence, and an agent that executes one leaves the pods of its own node alone.
    - expression: variables.ownNode == '' || variables.ownNode != object.spec.?nodeName.orValue('')
      reason: Forbidden
      message: an agent changes no pod of its own node
    - expression: >-
        object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?annotations == oldObject.metadata.?annotations
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      reason: Forbidden
      message: an agent changes no labels, annotations, finalizers or owners of a pod
    # The other mutable fields of a pod.
    - expression: >-
        object.spec.containers == oldObject.spec.containers
        && object.spec.?initContainers == oldObject.spec.?initContainers
        && object.spec.?ephemeralContainers == oldObject.spec.?ephemeralContainers
        && object.spec.?activeDeadlineSeconds == oldObject.spec.?activeDeadlineSeconds
        && object.spec.?terminationGracePeriodSeconds == oldObject.spec.?terminationGracePeriodSeconds
        && object.spec.?schedulingGates == oldObject.spec.?schedulingGates
        && object.spec.?nodeSelector == oldObject.spec.?nodeSelector
        && object.spec.?affinity == oldObject.spec.?affinity
        && object.spec.?resources == oldObject.spec.?resources
      reason: Forbidden
      message: of what a pod runs and where, an agent changes tolerations alone
    # Unlimited tolerations for a lost node keep a blocked pod from being evicted.
    - expression: >-
        variables.tolerationsAfter.all(one, one in variables.tolerationsBefore || (!has(one.tolerationSeconds)
        && one.?effect.orValue('NoExecute') == 'NoExecute' && (variables.tolerationsBefore.exists(old, old.?key == one.?key
        && old.?operator == one.?operator && old.?value == one.?value && old.?effect == one.?effect)
        || one.?key.orValue('') in ['node.kubernetes.io/not-ready', 'node.kubernetes.io/unreachable', 'node.kubernetes.io/out-of-service'])))
      reason: Forbidden
      message: of the tolerations, an agent changes those of not-ready, unreachable and out-of-service nodes alone
    - expression: >-
        request.subResource != 'status' || object.status == oldObject.status
        || (object.status.?phase.orValue('') == 'Failed' && object.status.?reason.orValue('') == 'NodeFenced'
        && object.status.?podIP == oldObject.status.?podIP && object.status.?podIPs == oldObject.status.?podIPs
        && object.status.?hostIP == oldObject.status.?hostIP && object.status.?hostIPs == oldObject.status.?hostIPs
        && object.status.?containerStatuses == oldObject.status.?containerStatuses)
      reason: Forbidden
      message: of the status of a pod, an agent writes that it failed because its node was fenced, and nothing else
---
# What an agent deletes: the pod and the instance that it has seen, by uid. On its own node it only deletes pods gracefully, so that the
# kubelet unmounts their volumes before a maintenance or shutdown, and to restart virt-handler after an un-fence.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-deletes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [pods]
      - apiGroups: [kubevirt.io]
        apiVersions: ['*']
        operations: [DELETE]
        resources: [virtualmachineinstances]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
    # The validations are expensive, so only requests that will be denied reach them.
    - name: is-wrong
      expression: >-
        request.options.?preconditions.?uid.orValue('') == ''
        || (request.kind.kind == 'Pod' ? oldObject.spec.?nodeName.orValue('') : oldObject.?status.?nodeName.orValue(''))
        == request.userInfo.?extra[?'authentication.kubernetes.io/node-name'][?0].orValue('none')
  variables:
    # The node that the token is bound to. An agent's token always has one.
    - name: ownNode
      expression: >-
        has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra
        ? request.userInfo.extra['authentication.kubernetes.io/node-name'][0] : ''
    - name: node
      expression: "request.kind.kind == 'Pod' ? oldObject.spec.?nodeName.orValue('') : oldObject.?status.?nodeName.orValue('')"
  validations:
    - expression: >-
        variables.ownNode == '' || variables.ownNode != variables.node
        || (request.kind.kind == 'Pod' && request.options.?gracePeriodSeconds.orValue(0) == 1)
      reason: Forbidden
      messageExpression: "'an agent deletes nothing of its own node, which lives: ' + variables.ownNode"
    - expression: request.options.?preconditions.?uid.orValue('') != ''
      reason: Forbidden
      message: an agent deletes by uid alone, lest it delete what has taken the name
---
# An agent may only clear the holder of a leader election.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-leases
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [leases]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
  validations:
    # These Leases are the kubelets' heartbeats.
    - expression: request.namespace != 'kube-node-lease'
      reason: Forbidden
      message: an agent changes no Lease of a node
    - expression: object.spec.?holderIdentity.orValue('') == ''
      reason: Forbidden
      message: an agent takes no Lease, it releases one
    - expression: >-
        object.spec.?acquireTime == oldObject.spec.?acquireTime
        && object.spec.?renewTime == oldObject.spec.?renewTime
        && object.spec.?leaseDurationSeconds == oldObject.spec.?leaseDurationSeconds
        && object.spec.?leaseTransitions == oldObject.spec.?leaseTransitions
        && object.spec.?strategy == oldObject.spec.?strategy
        && object.spec.?preferredHolder == oldObject.spec.?preferredHolder
        && object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?annotations == oldObject.metadata.?annotations
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      reason: Forbidden
      message: of a Lease, an agent changes the holder alone
---
# An agent may only annotate an instance that virt-controller overlooked, and clear a VM's back-off.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-instances
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [kubevirt.io]
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [virtualmachineinstances, virtualmachines/status]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
  variables:
    - name: before
      expression: oldObject.metadata.?annotations.orValue({})
    - name: after
      expression: object.metadata.?annotations.orValue({})
  validations:
    - expression: >-
        [variables.before, variables.after].all(one, one.all(key, key == 'roomfence.io/touched'
        || variables.before[?key] == variables.after[?key]))
        && object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        && object.spec == oldObject.spec
      reason: Forbidden
      message: of a virtual machine and its instance, an agent changes roomfence.io/touched alone
    - expression: >-
        object.?status == oldObject.?status || (request.subResource == 'status' && !has(object.status.startFailure)
        && object.status.all(key, object.status[key] == oldObject.status[key])
        && oldObject.status.all(key, key == 'startFailure' || key in object.status))
      reason: Forbidden
      message: of the status of a virtual machine, an agent takes startFailure away and nothing else
---
# A Fence is named after its epoch. Recorded un-fences and replies are permanent.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-agent-fences
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [roomfence.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [fences, fences/status, operatorrequests/status]
  matchConditions:
    - name: is-an-agent
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence'
  validations:
    # The start of the cluster id follows only if a Fence of an earlier installation has the plain name.
    - expression: >-
        request.resource.resource != 'fences' || object.metadata.name == 'fence-' + string(object.spec.epoch)
        || (object.metadata.name.startsWith('fence-' + string(object.spec.epoch) + '-')
        && ('fence-' + string(object.spec.epoch) + '-' + object.spec.clusterId).startsWith(object.metadata.name))
      reason: Forbidden
      message: a fence is named after its epoch
    - expression: >-
        request.resource.resource != 'operatorrequests' || !has(oldObject.status) || object.?status == oldObject.?status
      reason: Forbidden
      message: an operator request gets one reply
    # The next confirmation, with another author or time, gets a reply of its own.
    - expression: >-
        request.resource.resource != 'fences' || oldObject == null || !has(oldObject.status) || !has(oldObject.status.confirmation)
        || object.?status.?confirmation == oldObject.?status.?confirmation
        || oldObject.status.confirmation.by != oldObject.?confirmation.?by.orValue('')
        || oldObject.status.confirmation.at != oldObject.?confirmation.?at.orValue('')
      reason: Forbidden
      message: a confirmation gets one reply
    - expression: >-
        request.resource.resource != 'fences' || oldObject == null || oldObject.?status.?unfenced.orValue([]).all(entry, object.?status.?unfenced.orValue([]).exists(one, one == entry))
      reason: Forbidden
      message: who was un-fenced stays in status.unfenced
---
# RBAC cannot limit create to names, so this policy does that for `roomfence init`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: roomfence-init
  labels:
    app.kubernetes.io/name: roomfence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [configmaps]
  matchConditions:
    - name: is-init
      expression: request.userInfo.username == 'system:serviceaccount:roomfence:roomfence-init'
  validations:
    - expression: object.metadata.name in ['roomfence-genesis', 'roomfence-roll-call']
      reason: Forbidden
      message: roomfence init makes the ConfigMaps roomfence-genesis and roomfence-roll-call and no other
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-nodes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-nodes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-confirmations
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-confirmations
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-nodes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-nodes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-pods
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-pods
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-deletes
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-deletes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-leases
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-leases
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-instances
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-instances
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-agent-fences
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-agent-fences
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: roomfence-init
  labels:
    app.kubernetes.io/name: roomfence
spec:
  policyName: roomfence-init
  validationActions: [Deny]
