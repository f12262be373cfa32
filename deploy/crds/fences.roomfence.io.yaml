# Generated from src/domain/failover/fence/fence.ts (npm run render): do not edit.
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
    shortNames: [ rf ]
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
        - { name: Operator, type: string, jsonPath: .status.nextStep }
        - { name: Drill, type: string, jsonPath: .status.drill.result, priority: 1 }
        - { name: Nodes, type: string, jsonPath: .spec.nodes, priority: 1 }
        - { name: Epoch, type: integer, jsonPath: .spec.epoch, priority: 1 }
        - { name: By, type: string, jsonPath: .status.carriedOutBy, priority: 1 }
        - { name: Message, type: string, jsonPath: .status.message, priority: 1 }
      schema:
        openAPIV3Schema:
          type: object
          required: [ spec ]
          description: A committed fence and the progress of its failover. Agents write it, except for confirmation, which an operator writes.
          properties:
            apiVersion: { type: string }
            kind: { type: string }
            metadata: { type: object }
            spec:
              type: object
              description: What was committed. It never changes.
              required: [ epoch, clusterId, nodes ]
              properties:
                epoch: { type: integer, format: int64, description: The membership epoch that fenced these nodes., minimum: 1 }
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
                  maxItems: 1000
                  description: The nodes that stopped their workloads and asked for the fence.
                  items: { type: string, maxLength: 253 }
                reason: { type: string, maxLength: 1024, description: The evidence on which it was proposed. }
                dryRun: { type: boolean, description: "The fence was decided and recorded, and nothing was changed." }
                evidence:
                  type: object
                  description: What one agent knew when it learned of the fence.
                  properties:
                    seenBy: { type: string, maxLength: 253, description: The node of that agent. }
                    votes:
                      type: array
                      maxItems: 1001
                      description: The nodes that voted for it. Absent if that agent only learned the result.
                      items: { type: string, maxLength: 253 }
                    lastHeard:
                      type: object
                      maxProperties: 1000
                      description: "By node: how long ago it was heard on each path."
                      additionalProperties: { type: string, maxLength: 1024 }
                    lastSeenAt:
                      type: object
                      maxProperties: 1000
                      description: "By node: its last sign of life. The downtime of its VMs counts from this time."
                      additionalProperties: { type: string, maxLength: 64 }
                    maintenanceAt: { type: string, maxLength: 64, description: When the maintenance or drill began that stopped these nodes. }
              x-kubernetes-validations:
                - { rule: self == oldSelf, message: a committed fence is not changed; un-fence it (annotation roomfence.io/unfence on the node) }
            confirmation:
              type: object
              description: An operator vouches that these nodes are off. It is their proof once status.confirmation accepts it.
              required: [ nodes, by, at ]
              properties:
                nodes:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: { type: string, maxLength: 253 }
                by: { type: string, minLength: 1, maxLength: 253, description: The user of the API call. }
                at: { type: string, format: date-time, description: When it was written. It is rejected after ten minutes. }
            status:
              type: object
              properties:
                confirmation:
                  type: object
                  description: The only reply to the confirmation with the same author and time.
                  required: [ by, at, reply, text ]
                  properties:
                    by: { type: string }
                    at: { type: string }
                    reply:
                      type: string
                      enum: [ Accepted, Rejected ]
                    text: { type: string }
                    repliedBy: { type: string, description: The node whose agent replied. }
                phase:
                  type: string
                  enum: [ Recorded, Acting, Waiting, NeedsOperator, Finished, Unfenced ]
                operator:
                  type: object
                  description: "In phase NeedsOperator: what does not continue by itself, and what to do first. Otherwise empty."
                  properties:
                    waitingFor: { type: string }
                    next: { type: string }
                    key: { type: string, description: "Identifies the need, whatever its wording." }
                carriedOutBy: { type: string, description: The node whose agent wrote last. }
                message: { type: string }
                startedAt: { type: string }
                updatedAt: { type: string }
                finishedAt: { type: string }
                counts:
                  type: object
                  properties:
                    pods: { type: integer, description: The pods that are still bound to the fenced nodes. }
                    vms: { type: integer, description: "The VMs of these nodes, with those that stopped before the fence." }
                    running: { type: integer, description: The VMs that run on a surviving node. }
                    held: { type: integer }
                    unplaced: { type: integer, description: The pods that were created since the fence and cannot be scheduled. }
                    volumeAttachments: { type: integer, description: Those that the fenced nodes still have. }
                stuck:
                  type: array
                  description: What waits for something that roomfence does not remove, such as a foreign finalizer.
                  items: { type: string }
                nodes:
                  type: array
                  items:
                    type: object
                    required: [ name ]
                    properties:
                      name: { type: string }
                      uid: { type: string }
                      bootId: { type: string, description: The boot that was fenced. Empty if the Node was gone. }
                      fenced: { type: boolean, description: It has the taint of this fence. }
                      outOfService: { type: boolean }
                      proof: { type: string, description: "Why the node is known to have stopped: timed, killed, power or human. Empty until then." }
                      waitingFor: { type: string }
                workloads:
                  type: array
                  description: Each VM or pod is recorded before it is deleted, because the cluster then loses these facts.
                  items:
                    type: object
                    required: [ kind, namespace, name, uid, state ]
                    properties:
                      kind:
                        type: string
                        enum: [ VirtualMachine, VirtualMachineInstance, Pod ]
                      namespace: { type: string }
                      name: { type: string }
                      uid: { type: string, description: "Of the instance or pod that was fenced. It is followed by this, never by name." }
                      node: { type: string }
                      priority: { type: number }
                      runStrategy: { type: string, description: At the time of the fence. }
                      phaseBefore: { type: string, description: At the time of the fence. Terminating if the instance was already being deleted. }
                      endedAt: { type: string, description: "When the pod of a VM ended, if that was before it was recorded." }
                      state:
                        type: string
                        enum: [ waiting, held, skipped, ordered, running, stopped, failed, cleared, moved ]
                      proof: { type: string }
                      reason: { type: string }
                      newNode: { type: string }
                      startAsked: { type: boolean, description: Prevents a second start request. }
                      set: { type: string, description: The uid of the set that replaces an instance without a VirtualMachine. }
                      replacedBy: { type: string, description: The name of the instance that the set runs in its place. }
                      outcome:
                        type: object
                        description: How the loss ended for a VM. It is absent while the VM is down, and may follow the un-fence.
                        properties:
                          state:
                            type: string
                            enum: [ running, "off" ]
                          reason:
                            type: object
                            properties:
                              code: { type: string }
                              message: { type: string }
                          newNode: { type: string }
                          runningAt: { type: string }
                          readyAt: { type: string }
                      at: { type: string, description: When the state or the proof last changed. }
                report:
                  type: object
                  description: What the coordinator observed. It is for people, and the failover never reads it.
                  properties:
                    next: { type: string, description: What to do for the first VM that is down. }
                    down: { type: integer, description: The VMs that do not run and need an operator. }
                    earlyVms:
                      type: array
                      description: The VMs that stopped on these nodes before the fence. KubeVirt restarts them.
                      items:
                        type: object
                        required: [ kind, namespace, name, uid ]
                        properties:
                          kind:
                            type: string
                            enum: [ VirtualMachine, VirtualMachineInstance, Pod ]
                          namespace: { type: string }
                          name: { type: string }
                          uid: { type: string, description: "Of the instance or pod that was fenced. It is followed by this, never by name." }
                          node: { type: string }
                          outcome:
                            type: object
                            description: How the loss ended for a VM. It is absent while the VM is down, and may follow the un-fence.
                            properties:
                              state:
                                type: string
                                enum: [ running, "off" ]
                              reason:
                                type: object
                                properties:
                                  code: { type: string }
                                  message: { type: string }
                              newNode: { type: string }
                              runningAt: { type: string }
                              readyAt: { type: string }
                          at: { type: string, description: When the state or the proof last changed. }
                    stalls:
                      type: array
                      description: The VMs on other nodes that were frozen or paused meanwhile.
                      items:
                        type: object
                        properties:
                          namespace: { type: string }
                          name: { type: string }
                          node: { type: string }
                          state: { type: string, description: "frozen: DRBD held its writes. paused: its node had no permit." }
                          from: { type: string }
                          seconds: { type: number }
                    actions:
                      type: array
                      description: When fencing was suspended or resumed, from the loss until the un-fence.
                      items:
                        type: object
                        properties:
                          kind: { type: string, description: suspend or resume. }
                          epoch: { type: integer, format: int64 }
                          by: { type: string }
                          at: { type: string }
                drill:
                  type: object
                  description: Set if the fence is part of roomfence drill --for-real.
                  properties:
                    kind: { type: string, description: "consent: the room stopped its workloads and asked for its fence. No link was cut." }
                    by: { type: string }
                    result: { type: string, description: "PASSED or FAILED. Absent until the drill ends, and if its command was interrupted." }
                    failures:
                      type: array
                      items: { type: string }
                nextStep: { type: string, description: "What an operator must do now, for the failover or for a VM that is down." }
                overflow: { type: string, description: "The rest of very long lists, as base64 of gzipped JSON. roomfence explain prints all workloads." }
                leases:
                  type: array
                  items:
                    type: object
                    required: [ namespace, name, holder ]
                    properties:
                      namespace: { type: string }
                      name: { type: string }
                      holder: { type: string }
                      node: { type: string }
                      released: { type: boolean }
                volumeAttachments:
                  type: array
                  description: What is still attached to the fenced nodes, except the volumes of pods that stay.
                  items:
                    type: object
                    required: [ name, node ]
                    properties:
                      name: { type: string }
                      node: { type: string }
                      persistentVolume: { type: string }
                      claim: { type: string, description: namespace/name. Empty if no claim has the volume. }
                      accessModes:
                        type: array
                        items: { type: string }
                      blocks: { type: boolean, description: "Only one node may have the volume at a time, so its new pod waits." }
                      isLate: { type: boolean, description: It is attached for longer than failover.volumeAttachmentDeadlineMs. }
                      reason: { type: string }
                unplaced:
                  type: array
                  description: The first 200 pods that counts.unplaced counts, by name.
                  items:
                    type: object
                    required: [ kind, namespace, name, reason ]
                    properties:
                      kind:
                        type: string
                        enum: [ VirtualMachine, VirtualMachineInstance, Pod ]
                      namespace: { type: string }
                      name: { type: string }
                      pod: { type: string }
                      uid: { type: string }
                      owner: { type: string }
                      reason: { type: string, description: The scheduler's message. }
                longhorn:
                  type: array
                  description: The surviving replicas of Longhorn volumes when the fence began. Each is written once.
                  items:
                    type: object
                    required: [ volume, name, node, lack ]
                    properties:
                      volume: { type: string }
                      name: { type: string }
                      node: { type: string }
                      dataId: { type: string, description: "Its disk and directory, which a migration keeps." }
                      lack: { type: string, description: Why it is not usable. Empty if it was current. }
                powerOrders:
                  type: object
                  description: "By node: which agents asked its BMC to switch it off, and when."
                  additionalProperties:
                    type: object
                    additionalProperties: { type: string }
                flapping:
                  type: object
                  description: The nodes were fenced and un-fenced recently, so their next un-fence waits unless it is forced.
                  properties:
                    fencesBefore: { type: integer }
                    unfenceNotBefore: { type: string }
                returns:
                  type: array
                  description: What each node that is still fenced waits for before it returns.
                  items:
                    type: object
                    required: [ node ]
                    properties:
                      node: { type: string }
                      waitingFor: { type: string }
                      since: { type: string }
                      step: { type: string, description: "unfence, end-maintenance, or wait if a rejected un-fence is retried." }
                      command: { type: string, description: What an operator may type to end the wait. }
                unfenced:
                  type: array
                  items:
                    type: object
                    required: [ node ]
                    properties:
                      node: { type: string }
                      by: { type: string }
                      at: { type: string }
                      epoch: { type: integer, format: int64 }
                      overridden:
                        type: array
                        items: { type: string }
