# Prometheus rules: what an operator should look at. Each says what to do next, and docs/runbook.md has an entry under its name. For the Prometheus
# operator, put `groups` under the `spec` of a PrometheusRule. Cases: test/alerts.
#
# A fenced node is paused or killed, and may reach nothing: RoomfenceNodesFenced says so already. So some alerts leave it out. It is killed, or it is cut
# off from the witness as well. Then it does not learn of its fence, and stays at the epoch before.
# `roomfence_epoch >= 0` is for agents that still wait for `roomfence init`.
groups:
  - name: roomfence
    rules:
      - alert: RoomfenceOperatorNeeded
        # A node without votes may be on the losing side of a cut: the others go on, and that is seen by their permits.
        expr: |-
          max by (next) (roomfence_operator_needed{wait!="votes"}) > 0
            or max by (next) (roomfence_operator_needed{wait="votes"}) > 0 and on () max(roomfence_permit_remaining_seconds) <= 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'workloads are down until an operator acts'
          description: '{{ $labels.next }}. This does not go on by itself; `roomfence status` says what it waits for.'
      - alert: RoomfenceNodesFenced
        expr: max(roomfence_fenced_nodes) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} nodes are fenced'
          description: 'Their workloads start elsewhere. See `kubectl get fences`; when the nodes are well again, un-fence them: kubectl annotate node NODE roomfence.io/unfence=true'
      - alert: RoomfenceConflict
        expr: max(roomfence_conflict) > 0
        labels: { severity: critical }
        annotations:
          summary: two memberships of one epoch exist
          description: 'Nodes that saw both contain themselves until an operator picks one. See docs/runbook.md, "Two memberships".'
      - alert: RoomfenceInvariantBroken
        expr: roomfence_invariant_broken > 0
        labels: { severity: critical }
        annotations:
          summary: 'the agent on {{ $labels.agent_node }} found an error of its own and keeps its node paused'
          description: 'It votes for nothing and runs nothing until it is restarted. Save its log first: the line says which invariant broke. Please report it. Then delete its pod.'
      - alert: RoomfenceNotUnderstood
        expr: roomfence_not_understood > 0
        labels: { severity: critical }
        annotations:
          summary: 'the version of roomfence on {{ $labels.agent_node }} is too old for this cluster'
          description: 'Nothing runs on its node, and it does not vote. Install the version of the other nodes there; `roomfence status` says which format is in use.'
      - alert: RoomfenceOtherTimes
        expr: max by (peer, time) (roomfence_other_times) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'the configuration of {{ $labels.peer }} says another {{ $labels.time }} than all go by'
          description: 'It is so for half an hour. A time changes when all configurations say the same: see `roomfence check`, and restart the agents that have not read theirs.'
      - alert: RoomfenceFencingSuspended
        expr: max(roomfence_fencing_suspended) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: all fencing is suspended by an operator, for an hour or more
          description: 'A room that is lost now stays lost. roomfence resume --by NAME, on any node; `roomfence status` says who suspended it.'
      - alert: RoomfenceMaintenance
        expr: max(roomfence_nodes_in_maintenance) > 0
        for: 8h
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes are in maintenance for eight hours or more'
          description: 'They have no vote and are not fenced when they die. When the work is done: roomfence end-maintenance --node NAME --by NAME, on any node.'
      - alert: RoomfenceRoomNotSurvivable
        expr: min by (room) (roomfence_room_survivable) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'if {{ $labels.room }} were lost now, the cluster would not get on by itself'
          description: 'It is so for half an hour. `roomfence status` on a node says why, and what to do about it, in its first lines.'
      - alert: RoomfenceVolumesWithoutReplica
        # A room that is back gets its replicas anew for some time.
        expr: sum by (room) (roomfence_storage_volumes_without_replica) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} volumes have no current replica in {{ $labels.room }}'
          description: 'It is so for an hour: if the other room is lost now, they are gone with it. `roomfence status` on the nodes that write them names them.'
      - alert: RoomfenceRoomWithoutVote
        expr: max(roomfence_rooms_without_vote) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: a room runs without a vote for half an hour or more
          description: 'Too few of its nodes are back and in sync. The loss of the other room would need an operator. `roomfence status` says who is missing, and what to do.'
      - alert: RoomfencePermitLost
        # The quarantine after an un-fence takes 42 s.
        expr: |-
          roomfence_permit_remaining_seconds <= 0
            unless on (job, instance) roomfence_containment{level="kill"} == 1
            and on (job, instance) roomfence_epoch == scalar(max(roomfence_epoch)) >= 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.agent_node }} has no permit, and is not fenced: its workloads are paused'
          description: 'No majority acknowledges it. Look at its links and at the witness; `roomfence status` in its pod says who answers.'
      - alert: RoomfenceHeartbeatsDropped
        expr: increase(roomfence_packets_dropped_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} did not take {{ $value }} heartbeats in time'
          description: 'Its agent gets too little processor time, or somebody floods its heartbeat port. On the node: sysctl net.core.rmem_max (4194304 is wanted). docs/install.md has a firewall for that port.'
      - alert: RoomfencePacketsUnsent
        expr: increase(roomfence_packets_unsent_total[5m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} cannot send to its peers: {{ $labels.reason }}'
          description: 'no-address: a name of a heartbeat path is not found by the node’s DNS. system: no route, or another family of addresses than the path listens for.'
      - alert: RoomfencePeerMoved
        expr: roomfence_peer_at_other_address > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} sends from {{ $labels.seen }}, but is known at {{ $labels.known }}'
          description: 'It gets no answers, so it is fenced or cannot come back. Give it its address back, or name the new one in peerAddresses of all agents.'
      - alert: RoomfenceWitnessCertificateEnds
        expr: roomfence_witness_certificate_remaining_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'the certificate of the witness ends in {{ $value | humanizeDuration }}'
          description: 'After that no agent believes it, and it loses its vote. Replace the files; the witness reads them again by itself.'
      - alert: RoomfenceContainmentNotVerified
        expr: roomfence_containment{level=~"pause|kill"} == 1 and on (job, instance) roomfence_containment_verified == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.agent_node }} could not verify its {{ $labels.level }}, and was not reset'
          description: 'What ran there may go on writing. Switch the node off. Its log names the pods.'
      - alert: RoomfenceContainmentBlind
        expr: roomfence_containment_blind == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'the agent on {{ $labels.agent_node }} does not see the pods of its node'
          description: 'It can verify no pause and no kill: without a permit its node is reset. Its log and `roomfence status` say which setting is wrong.'
      - alert: RoomfenceWorkloadsBlocked
        expr: max(roomfence_blocked_workloads) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} workloads are blocked by a failover'
          description: 'The reasons are in status.workloads of the Fence object.'
      - alert: RoomfenceWorkloadsUnplaced
        expr: max(roomfence_unplaced_workloads) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'no node takes {{ $value }} pods after a fence'
          description: 'The scheduler says why: status.unplaced of the Fence object (kubectl get fences). Make room, or add nodes.'
      - alert: RoomfenceVolumesStillAttached
        expr: max by (blocks) (roomfence_volume_attachments_late) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} volumes are still attached to fenced nodes past their deadline'
          description: 'With blocks="true" their pods cannot start elsewhere. See status.volumeAttachments of the Fence object, the attach-detach controller and the CSI attacher.'
      - alert: RoomfenceFlapping
        expr: max(roomfence_unfence_backoff_seconds) > 0
        labels: { severity: warning }
        annotations:
          summary: 'nodes were fenced again soon after they were un-fenced; their un-fence waits for {{ $value | humanizeDuration }}'
          description: 'Find out why: link, power, overload. The Fence object says from when on an un-fence is accepted (status.flapping); "true,force" in the annotation overrides it.'
      - alert: RoomfenceCapacityMissing
        expr: max by (room) (roomfence_capacity_unplaced_pods) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} pods would find no node if {{ $labels.room }} were lost'
          description: 'By their requests, against what is free on the other nodes. The log of the coordinator names the first of them. Add nodes, or lower requests.'
      - alert: RoomfenceNodeUnguarded
        expr: max by (node) (roomfence_node_unguarded) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.node }} runs VMs or databases, and nobody would fence it'
          description: 'It is no member: its room label is missing, or its agent does not run. Its workloads would never start elsewhere. Give it its room label.'
      - alert: RoomfenceNoCoordinator
        expr: sum(roomfence_coordinator) == 0 and max(roomfence_epoch) >= 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: no agent executes fences
          description: 'No agent with a permit knows itself to be the first. Look at permits and at epochs by node.'
      - alert: RoomfenceAgentsGone
        expr: absent(roomfence_epoch)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: no agent is scraped
          description: 'Nobody fences. See `kubectl -n roomfence get pods -o wide`.'
      - alert: RoomfenceNoWatchdog
        expr: roomfence_watchdog_armed == 0 and on (job, instance) roomfence_epoch >= 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} has no armed watchdog'
          description: 'Its fence would wait for another proof than `timed`. Is the driver loaded (softdog, iTCO_wdt), and does systemd or another program hold the device?'
      - alert: RoomfenceBmcUnusable
        # A room that loses its power takes its BMCs with it, and is fenced.
        expr: max by (agent_room) (roomfence_bmcs_unusable) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} BMCs cannot be used from {{ $labels.agent_room }}'
          description: 'A fence of their nodes waits for another proof. `roomfence check` on a node there names them, and docs/power.md says what to do.'
      - alert: RoomfenceWatchdogFailures
        expr: increase(roomfence_watchdog_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: the watchdog of {{ $labels.agent_node }} does not take its pets
          description: 'The node is about to be reset.'
      - alert: RoomfenceWitnessUnreachable
        expr: |-
          roomfence_witness_voting == 1 and roomfence_witness_reachable == 0
            unless on (job, instance) roomfence_containment{level="kill"} == 1
            and on (job, instance) roomfence_epoch == scalar(max(roomfence_epoch))
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} does not reach the witness'
          description: 'After a minute in which no agent reaches it, an epoch without its vote is chosen.'
      - alert: RoomfenceWitnessLostItsVote
        expr: max_over_time(roomfence_witness_voting[1d]) == 1 and roomfence_witness_voting == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: the witness has no vote any more
          description: 'It was out of reach, or came back older than it was. It votes again after answering for ten seconds.'
      - alert: RoomfenceWitnessDisk
        expr: roomfence_witness_healthy == 0
        labels: { severity: critical }
        annotations:
          summary: the witness {{ $labels.instance }} cannot serve its register
          description: 'Its disk failed or its file is damaged. See its log.'
      - alert: RoomfenceEpochNotInstalled
        expr: |-
          roomfence_epoch_installed == 0 and roomfence_epoch >= 0
            unless on (job, instance) roomfence_containment{level="kill"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} does not know its epoch to be installed'
          description: 'Until then it proposes no next epoch, so nothing is fenced by it.'
      - alert: RoomfencePeerSilent
        expr: max by (peer) (roomfence_peer_silence_seconds) > 10 and on () (max(roomfence_fenced_nodes) == 0 and max(roomfence_epoch) >= 0)
        for: 20s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} is not heard by somebody, and nothing is fenced'
          description: 'A cut between single nodes, a stopped agent, or a veto: `roomfence status` in the coordinator’s pod names the last one.'
      - alert: RoomfencePersistFailures
        expr: increase(roomfence_persist_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.agent_node }} cannot write its state'
          description: 'It says nothing until it can, and so does not vote. Is /var/lib/roomfence full or read-only?'
      - alert: RoomfencePacketsRefused
        expr: sum by (agent_node, reason) (rate(roomfence_packets_refused_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} refuses packets: {{ $labels.reason }}'
          description: 'Usually a key that is not the same on every node.'
      - alert: RoomfenceLate
        expr: increase(roomfence_late_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: the agent on {{ $labels.agent_node }} is often late
          description: 'It accuses nobody and pets its watchdog late. The node is overloaded, or its clock jumps.'
      - alert: RoomfenceApiUnreachable
        expr: |-
          roomfence_api_reachable == 0
            unless on (job, instance) roomfence_containment{level="kill"} == 1
            and on (job, instance) roomfence_epoch == scalar(max(roomfence_epoch))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.agent_node }} reaches no API server'
          description: 'It can decide, but not execute a fence.'
      - alert: RoomfenceVolumesFrozen
        expr: |-
          roomfence_storage_resources_frozen > 0
            unless on (job, instance) roomfence_containment{level="kill"} == 1
            and on (job, instance) roomfence_epoch == scalar(max(roomfence_epoch))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'the writers of {{ $value }} DRBD volumes on {{ $labels.agent_node }} stand still'
          description: 'A frozen volume goes on when the lost side is fenced and proved to have stopped. What it waits for: status.stuck of the Fence object, and storage.volumes in roomfence status on that node.'
      - alert: RoomfenceStoragePathCut
        expr: roomfence_storage_path_cut_resources > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'the storage path from {{ $labels.agent_node }} to {{ $labels.peer }} is cut: {{ $value }} volumes stand still'
          description: 'Both nodes live and hear each other, so nobody is fenced. Mend the storage network between them, and the volumes go on by themselves.'
      - alert: RoomfenceReplicaSkipped
        expr: roomfence_storage_replicas_skipped > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} replicas on {{ $labels.peer }} are connected to {{ $labels.agent_node }} and get no write'
          description: 'DRBD would take them for UpToDate after the next connect. Before that, on {{ $labels.peer }}: drbdsetup invalidate MINOR. `roomfence status` on the writing node names the volumes.'
      - alert: RoomfenceDrbdCommandFails
        expr: increase(roomfence_drbd_command_failures_total[5m]) > 3
        labels: { severity: critical }
        annotations:
          summary: 'drbdsetup {{ $labels.command }} fails on {{ $labels.agent_node }}'
          description: 'It is tried again, and its volumes stand still until it works. The agent logs why. resume-io needs a writable /run/lock.'
      - alert: RoomfenceFreezeModeMissing
        expr: roomfence_storage_resources_without_freeze_mode > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: '{{ $value }} DRBD resources on {{ $labels.agent_node }} are not in freeze mode'
          description: 'Their VMs wait for the timed proof, 15 to 20 seconds longer. storage.volumes in roomfence status and the log of the agent say why; docs/operations.md says where to set it.'
