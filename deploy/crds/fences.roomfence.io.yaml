# The written record of each fence: what was decided, what was done, what waits, and why. Any agent can go on from it.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fences.roomfence.io
  labels:
    app.kubernetes.io/name: roomfence
spec:
  group: roomfence.io
  scope: Cluster
  names:
    plural: fences
    singular: fence
    kind: Fence
    listKind: FenceList
    shortNames: [rf]
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - { name: Phase, type: string, jsonPath: .status.phase }
        - { name: Rooms, type: string, jsonPath: .spec.rooms }
        - { name: VMs, type: integer, jsonPath: .status.counts.vms }
        - { name: Running, type: integer, jsonPath: .status.counts.running }
        - { name: Down, type: integer, jsonPath: .status.report.down }
        - { name: Held, type: integer, jsonPath: .status.counts.held }
        - { name: Unplaced, type: integer, jsonPath: .status.counts.unplaced }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
        - { name: Operator, type: string, jsonPath: .status.operator.next }
        - { name: Nodes, type: string, jsonPath: .spec.nodes, priority: 1 }
        - { name: Epoch, type: integer, jsonPath: .spec.epoch, priority: 1 }
        - { name: By, type: string, jsonPath: .status.carriedOutBy, priority: 1 }
        - { name: Message, type: string, jsonPath: .status.message, priority: 1 }
      schema:
        openAPIV3Schema:
          type: object
          description: A committed fence and how far it was executed. Written by roomfence agents, but for confirmation, which is an operator's.
          required: [spec]
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              type: object
              description: What was committed; never changed.
              required: [epoch, clusterId, nodes]
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: a committed fence is not changed; un-fence it (annotation roomfence.io/unfence on the node)
              properties:
                epoch: { type: integer, format: int64, minimum: 1, description: The membership epoch that fenced these nodes. }
                clusterId: { type: string, maxLength: 253 }
                nodes:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: { type: string, maxLength: 253 }
                rooms:
                  type: array
                  maxItems: 100
                  items: { type: string, maxLength: 253 }
                consented:
                  type: array
                  description: Nodes that had stopped in order and asked for the fence.
                  maxItems: 1000
                  items: { type: string, maxLength: 253 }
                reason: { type: string, maxLength: 1024, description: The evidence on which it was proposed. }
                dryRun: { type: boolean, description: Decided and recorded; nothing was touched. }
                evidence:
                  type: object
                  description: What one agent knew in the moment in which it learned of the fence.
                  properties:
                    seenBy: { type: string, maxLength: 253, description: The node whose agent that was. }
                    votes:
                      type: array
                      description: Who voted for it, as far as that agent counted the votes.
                      maxItems: 1001
                      items: { type: string, maxLength: 253 }
                    lastHeard:
                      type: object
                      description: 'By node: how long ago it was heard on each path.'
                      maxProperties: 1000
                      additionalProperties: { type: string, maxLength: 1024 }
                    lastSeenAt:
                      type: object
                      description: 'By node: its last sign of life. The downtime of its VMs counts from this time.'
                      maxProperties: 1000
                      additionalProperties: { type: string, maxLength: 64 }
            confirmation:
              type: object
              description: An operator vouches that these nodes are off. It is the proof of this fence for them, once status.confirmation accepts it.
              required: [nodes, by, at]
              properties:
                nodes:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: { type: string, maxLength: 253 }
                by: { type: string, minLength: 1, maxLength: 253, description: Who vouches; the user of the API call. }
                at: { type: string, format: date-time, description: When it was written. One that is older than ten minutes when it is read is rejected. }
            status:
              type: object
              properties:
                confirmation:
                  type: object
                  description: The reply to the confirmation with the same author and time. There is one, and it stays.
                  required: [by, at, reply, text]
                  properties:
                    by: { type: string }
                    at: { type: string }
                    reply: { type: string, enum: [Accepted, Rejected] }
                    text: { type: string }
                    repliedBy: { type: string, description: The node whose agent replied. }
                phase:
                  type: string
                  enum: [Recorded, Acting, Waiting, NeedsOperator, Finished, Unfenced]
                operator:
                  type: object
                  description: 'In phase NeedsOperator: what does not go on by itself, and what to do about it. Else both are empty.'
                  properties:
                    waitingFor: { type: string }
                    next: { type: string }
                carriedOutBy: { type: string, description: The node whose agent wrote last. }
                message: { type: string }
                startedAt: { type: string }
                updatedAt: { type: string }
                finishedAt: { type: string }
                counts:
                  type: object
                  properties:
                    pods: { type: integer, description: Pods still bound to the fenced nodes. }
                    vms: { type: integer }
                    running: { type: integer, description: VMs that run on a survivor. }
                    held: { type: integer }
                    unplaced: { type: integer, description: Pods made since the fence that no node takes. }
                    volumeAttachments: { type: integer, description: Those of the fenced nodes that are not gone yet. }
                stuck:
                  type: array
                  description: What stands still for reasons that roomfence does not remove, such as finalizers of others.
                  items: { type: string }
                nodes:
                  type: array
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string }
                      uid: { type: string }
                      bootId: { type: string, description: The boot that was fenced. }
                      fenced: { type: boolean, description: Carries our taint. }
                      outOfService: { type: boolean }
                      proof: { type: string, description: 'Why the node is known to have stopped: timed, killed, power or human. Empty while nothing says so.' }
                      waitingFor: { type: string }
                workloads:
                  type: array
                  items:
                    type: object
                    required: [kind, namespace, name, uid, state]
                    properties:
                      kind: { type: string, enum: [VirtualMachine, VirtualMachineInstance, Pod] }
                      namespace: { type: string }
                      name: { type: string }
                      uid: { type: string, description: Of the instance or pod that was fenced. }
                      node: { type: string }
                      priority: { type: number }
                      runStrategy: { type: string }
                      phaseBefore: { type: string, description: 'Of the instance; Terminating when someone had deleted it before the fence.' }
                      state: { type: string, enum: [waiting, held, skipped, ordered, running, stopped, failed, cleared, moved] }
                      proof: { type: string }
                      reason: { type: string }
                      newNode: { type: string }
                      startAsked: { type: boolean }
                      set: { type: string, description: Uid of the set that replaces an instance without a VirtualMachine. }
                      replacedBy: { type: string, description: Name of the instance that the set runs in its place. }
                      outcome:
                        type: object
                        description: How the loss ended for a VM. It is absent while the VM is down, and may be written after the un-fence.
                        properties:
                          state: { type: string, enum: [running, 'off'] }
                          reason:
                            type: object
                            properties:
                              code: { type: string }
                              message: { type: string }
                          newNode: { type: string }
                          runningAt: { type: string }
                          readyAt: { type: string }
                      at: { type: string }
                report:
                  type: object
                  description: What the coordinator observed. It is for people, and the failover never reads it.
                  properties:
                    down: { type: integer, description: VMs that do not run and need an operator. }
                    earlyVms:
                      type: array
                      description: VMs that stopped on these nodes before the fence, with the fields of a workload. KubeVirt restarts them.
                      items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    stalls:
                      type: array
                      description: VMs on other nodes that were frozen or paused meanwhile.
                      items:
                        type: object
                        properties:
                          namespace: { type: string }
                          name: { type: string }
                          node: { type: string }
                          state: { type: string }
                          from: { type: string }
                          seconds: { type: number }
                overflow:
                  type: string
                  description: The rest of the long lists of a very large fence, as base64 of gzipped JSON. roomfence explain prints all workloads.
                leases:
                  type: array
                  items:
                    type: object
                    required: [namespace, name, holder]
                    properties:
                      namespace: { type: string }
                      name: { type: string }
                      holder: { type: string }
                      node: { type: string }
                      released: { type: boolean }
                volumeAttachments:
                  type: array
                  description: What is still attached to the fenced nodes, without the volumes of pods that are to stay. Watched until gone.
                  items:
                    type: object
                    required: [name, node]
                    properties:
                      name: { type: string }
                      node: { type: string }
                      persistentVolume: { type: string }
                      claim: { type: string, description: namespace/name }
                      accessModes:
                        type: array
                        items: { type: string }
                      blocks: { type: boolean, description: 'Only one node may have the volume at a time: its new pod waits.' }
                      isLate: { type: boolean, description: 'Attached for longer than failover.volumeAttachmentDeadlineMs.' }
                      reason: { type: string }
                unplaced:
                  type: array
                  description: Pods that were made since the fence and that no node takes, the first 200 by name; counts.unplaced has all.
                  items:
                    type: object
                    required: [kind, namespace, name, reason]
                    properties:
                      kind: { type: string, enum: [VirtualMachine, VirtualMachineInstance, Pod] }
                      namespace: { type: string }
                      name: { type: string }
                      pod: { type: string }
                      uid: { type: string }
                      owner: { type: string }
                      reason: { type: string, description: The scheduler's own words. }
                longhorn:
                  type: array
                  description: Survivors' replicas of Longhorn volumes as they were when the fence began. Written once for each volume.
                  items:
                    type: object
                    required: [volume, name, node, lack]
                    properties:
                      volume: { type: string }
                      name: { type: string }
                      node: { type: string }
                      dataId: { type: string, description: 'Its disk and directory, which a migration keeps.' }
                      lack: { type: string, description: 'Why it is no place to start from; empty: it was current.' }
                powerOrders:
                  type: object
                  description: 'By node: the agents that asked its BMC to switch it off, each with the time. Written before the order is sent.'
                  additionalProperties:
                    type: object
                    additionalProperties: { type: string }
                flapping:
                  type: object
                  description: The nodes were fenced and un-fenced not long before, so their next un-fence has to wait. "force" overrides it.
                  properties:
                    fencesBefore: { type: integer }
                    unfenceNotBefore: { type: string }
                returns:
                  type: array
                  description: What each node that is still fenced waits for before it comes back.
                  items:
                    type: object
                    required: [node]
                    properties:
                      node: { type: string }
                      waitingFor: { type: string }
                      since: { type: string }
                      step: { type: string, description: 'unfence, end-maintenance, or wait if a requested un-fence is retried.' }
                      command: { type: string, description: What an operator may type to end the wait. }
                unfenced:
                  type: array
                  items:
                    type: object
                    required: [node]
                    properties:
                      node: { type: string }
                      by: { type: string }
                      at: { type: string }
                      epoch: { type: integer, format: int64 }
                      overridden:
                        type: array
                        items: { type: string }
