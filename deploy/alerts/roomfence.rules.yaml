# Prometheus alert rules. docs/runbook.md has an entry for each, and test/integration/alerts has the cases.
#
# Every rule keeps the label `cluster`, so one Prometheus can watch several clusters. A single cluster does not need that label.
#
# Some rules skip fenced nodes, which RoomfenceNodesFenced already reports. Such a node has either killed its workloads, or it is cut off and still has
# the previous epoch. `roomfence_epoch >= 0` skips agents that wait for `roomfence init`.
groups:
  - name: roomfence
    rules:
      - alert: RoomfenceOperatorNeeded
        # A node without votes may be on the losing side of a cut: the others go on, and that is seen by their permits.
        expr: |-
          max by (cluster, next) (roomfence_operator_needed{wait!="votes"}) > 0
            or max by (cluster, next) (roomfence_operator_needed{wait="votes"}) > 0 and on (cluster) max by (cluster) (roomfence_permit_remaining_seconds) <= 0
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceoperatorneeded
          summary: 'workloads are down until an operator acts'
          description: '{{ $labels.next }}. `roomfence status` gives the reason.'
      - alert: RoomfenceVmDown
        expr: max by (cluster, vm, reason, fence) (roomfence_vm_down_since_timestamp_seconds{state="down"}) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencevmdown
          summary: 'VM {{ $labels.vm }} is down since {{ $labels.fence }}: {{ $labels.reason }}'
          description: 'A VM that ran before a fence has a lasting error, or is two minutes late. At most 50 VMs are named. The alert ends when the VM runs, or when you stop or delete it. Do: read Kubernetes'' or KubeVirt''s reason in `roomfence status`, and follow its next step.'
      - alert: RoomfenceNodesFenced
        expr: max by (cluster) (roomfence_fenced_nodes) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencenodesfenced
          summary: '{{ $value }} nodes are fenced'
          description: 'A majority has fenced lost nodes, and their workloads restart elsewhere. `roomfence explain FENCE` says why. Do: wait. After the repair, un-fence them with `roomfence unfence --node NODE --by NAME`.'
      - alert: RoomfenceConflict
        expr: max by (cluster) (roomfence_conflict) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceconflict
          summary: two memberships of one epoch exist
          description: 'Two memberships of one epoch exist. Volumes may have been written in both rooms. Do: see "Two memberships" in the runbook.'
      - alert: RoomfenceInvariantBroken
        expr: roomfence_invariant_broken > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceinvariantbroken
          summary: 'the agent on {{ $labels.agent_node }} found an internal error and keeps its node paused'
          description: 'The agent found an internal error. Its node is paused and does not vote. Do: save the output of `roomfence report` there for a bug report. Then delete the agent''s pod.'
      - alert: RoomfenceNotUnderstood
        expr: roomfence_not_understood > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencenotunderstood
          summary: 'the version of roomfence on {{ $labels.agent_node }} is too old for this cluster'
          description: 'This agent is too old for the cluster. Its node runs nothing and does not vote. Do: install the version of the other nodes.'
      - alert: RoomfenceOtherTimes
        expr: max by (cluster, peer, time) (roomfence_other_times) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceothertimes
          summary: 'the configuration of {{ $labels.peer }} differs from the agreed {{ $labels.time }}'
          description: 'A node''s configuration differs from the agreed timings. A change applies only when all nodes have it. Do: restart the agents that `roomfence check` names.'
      - alert: RoomfenceFencingSuspended
        expr: max by (cluster) (roomfence_fencing_suspended) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencefencingsuspended
          summary: all fencing is suspended by an operator, for an hour or more
          description: 'Fencing has been suspended for an hour. A lost room would not fail over. Do: when the work is done, run `roomfence resume --by NAME`.'
      - alert: RoomfenceMaintenance
        expr: max by (cluster) (roomfence_nodes_in_maintenance) > 0
        for: 8h
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencemaintenance
          summary: '{{ $value }} nodes are in maintenance for eight hours or more'
          description: 'Nodes have been in maintenance for eight hours. Do: when the work is done, run `roomfence end-maintenance --node NODE --by NAME`.'
      - alert: RoomfenceRoomNotSurvivable
        expr: min by (cluster, room) (roomfence_room_survivable) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceroomnotsurvivable
          summary: 'if {{ $labels.room }} were lost now, the cluster would need an operator'
          description: 'For half an hour, the loss of this room would have needed an operator. Do: follow the steps for this room in `roomfence status`. During a resync, wait.'
      - alert: RoomfenceVolumesWithoutReplica
        # A room that is back gets its replicas anew for some time.
        expr: sum by (cluster, room) (roomfence_storage_volumes_without_replica) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencevolumeswithoutreplica
          summary: '{{ $value }} volumes have no current replica in {{ $labels.room }}'
          description: 'For an hour, some volumes have had no current replica in this room. Losing the other room would lose their newest data. Do: run `roomfence volumes`, and follow its next step for each volume.'
      - alert: RoomfenceRoomWithoutVote
        expr: max by (cluster) (roomfence_rooms_without_vote) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceroomwithoutvote
          summary: a room runs without a vote for half an hour or more
          description: 'Too few nodes of a room are back and in sync, or its datastore instance is behind. Do: start the missing nodes and wait for the resync. If DRBD says `StandAlone`, see "A split brain" in the runbook.'
      - alert: RoomfencePermitLost
        # The quarantine after an un-fence takes 42 s.
        expr: |-
          roomfence_permit_remaining_seconds <= 0
            unless on (cluster, job, instance) roomfence_containment{level="kill"} == 1
            and on (cluster, job, instance) roomfence_epoch == on (cluster) group_left () max by (cluster) (roomfence_epoch) >= 0
        for: 2m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencepermitlost
          summary: '{{ $labels.agent_node }} has no permit, and is not fenced: its workloads are paused'
          description: 'An unfenced node has had no majority for two minutes, so its workloads are paused. In dry run, they keep running. Do: run `roomfence status` there, and repair the links that it names. The workloads resume automatically.'
      - alert: RoomfenceHeartbeatsDropped
        expr: increase(roomfence_packets_dropped_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceheartbeatsdropped
          summary: '{{ $labels.agent_node }} dropped {{ $value }} heartbeats'
          description: 'The kernel dropped heartbeats. If this continues, fences are delayed. Do: check the load, run `sysctl -w net.core.rmem_max=4194304`, and set up the firewall.'
      - alert: RoomfencePacketsUnsent
        expr: increase(roomfence_packets_unsent_total[5m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencepacketsunsent
          summary: '{{ $labels.agent_node }} cannot send to its peers: {{ $labels.reason }}'
          description: 'The agent cannot send on a heartbeat path. A node without any path is fenced. Do: for `no-address`, check DNS or set `peerAddresses`. For `system`, check routes and address families.'
      - alert: RoomfencePeerMoved
        expr: roomfence_peer_at_other_address > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencepeermoved
          summary: '{{ $labels.peer }} sends from {{ $labels.seen }}, but is known at {{ $labels.known }}'
          description: 'A node sends from an unknown address and gets no answers. Do: restore its address, or add the new one to `peerAddresses` on all agents.'
      - alert: RoomfenceWitnessCertificateEnds
        expr: roomfence_witness_certificate_remaining_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencewitnesscertificateends
          summary: 'the certificate of the witness expires in {{ $value | humanizeDuration }}'
          description: 'The witness''s certificate expires within 14 days. The witness would then lose its vote. Do: replace the certificate, and the Secret `roomfence-witness-client` with it.'
      - alert: RoomfenceContainmentNotVerified
        expr: roomfence_containment{level=~"pause|kill"} == 1 and on (cluster, job, instance) roomfence_containment_verified == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencecontainmentnotverified
          summary: '{{ $labels.agent_node }} could not verify its {{ $labels.level }}, and was not reset'
          description: 'A node could not verify a pause or kill, and was not reset. Its workloads may run twice. Do: power the node off. Later, `roomfence events` there shows why it was not reset.'
      - alert: RoomfenceContainmentBlind
        expr: roomfence_containment_blind == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencecontainmentblind
          summary: 'the agent on {{ $labels.agent_node }} does not see the pods of its node'
          description: 'The agent cannot see the pods of its node, so it cannot pause or kill them. Do: correct the kubelet directory and the cgroups (distributions), and restart the agent.'
      - alert: RoomfenceWorkloadsBlocked
        expr: max by (cluster) (roomfence_blocked_workloads) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceworkloadsblocked
          summary: '{{ $value }} workloads are blocked by a failover'
          description: 'The failover keeps some workloads down. Do: read the reasons in `status.workloads` of the Fence, and see "A workload is blocked" in the runbook.'
      - alert: RoomfenceWorkloadsUnplaced
        expr: max by (cluster) (roomfence_unplaced_workloads) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceworkloadsunplaced
          summary: '{{ $value }} pods cannot be scheduled after a fence'
          description: 'No node accepts some replacement pods. `status.unplaced` of the Fence has the scheduler''s reason. Do: add nodes, or stop less important workloads.'
      - alert: RoomfenceVolumesStillAttached
        expr: max by (cluster, blocks) (roomfence_volume_attachments_late) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencevolumesstillattached
          summary: '{{ $value }} volumes are still attached to fenced nodes past their deadline'
          description: 'A volume is still attached to a fenced node after a minute. With `blocks="true"`, its new pod is waiting. Do: read the logs of the attach-detach controller and the CSI attacher. Never delete a VolumeAttachment before its node has a proof.'
      - alert: RoomfenceFlapping
        expr: max by (cluster) (roomfence_unfence_backoff_seconds) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceflapping
          summary: 'nodes were fenced again soon after they were un-fenced; their un-fence waits for {{ $value | humanizeDuration }}'
          description: 'Nodes were fenced again soon after an un-fence, so the next un-fence is delayed. Do: find the silent path with `roomfence explain FENCE`, and check links, power and load.'
      - alert: RoomfenceCapacityMissing
        expr: max by (cluster, room) (roomfence_capacity_unplaced_pods) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencecapacitymissing
          summary: '{{ $value }} pods would find no node if {{ $labels.room }} were lost'
          description: 'Some pods would find no node if this room were lost. `roomfence drill ROOM` lists them. Do: add nodes, or lower the requests.'
      - alert: RoomfenceVmUnprotected
        expr: max by (cluster, vm, room, reason) (roomfence_vm_unprotected{reason!="Room"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencevmunprotected
          summary: 'VM {{ $labels.vm }} would stay down if {{ $labels.room }} were lost: {{ $labels.reason }}'
          description: 'For ten minutes, a VM has had no place, no current replica or no proof for the loss of its room. At most 50 VMs are named. Do: read the reason in `roomfence drill ROOM`. Add capacity, repair the replica, or relax the VM''s placement rules.'
      - alert: RoomfenceNodeUnguarded
        expr: max by (cluster, node) (label_replace(roomfence_node_unguarded, "node", "$1", "exported_node", "(.+)")) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencenodeunguarded
          summary: '{{ $labels.node }} runs VMs or databases, and nobody would fence it'
          description: 'A node runs VMs or StatefulSets but is not a member, so it would never be fenced. Do: give it a room label. Its agent then starts and joins.'
      - alert: RoomfenceNoCoordinator
        expr: sum by (cluster) (roomfence_coordinator) == 0 and max by (cluster) (roomfence_epoch) >= 0
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencenocoordinator
          summary: no agent executes fences
          description: 'No agent with a permit can execute fences, so nothing restarts. Do: restore the nodes, the links or the witness. See "Everything is paused" in the runbook.'
      - alert: RoomfenceAgentsGone
        expr: |-
          absent(roomfence_epoch)
            or (group by (cluster) (last_over_time(roomfence_epoch[1d])) unless group by (cluster) (roomfence_epoch))
        for: 2m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceagentsgone
          summary: no agent is scraped
          description: 'Prometheus has scraped no agent for two minutes. Do: run `kubectl -n roomfence get pods -o wide`. If the agents run, check the scraping of port 9810.'
      - alert: RoomfenceNoWatchdog
        expr: roomfence_watchdog_armed == 0 and on (cluster, job, instance) roomfence_epoch >= 0
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencenowatchdog
          summary: '{{ $labels.agent_node }} has no armed watchdog'
          description: 'The agent has had no watchdog for five minutes. A fence of this node would need another proof. Do: load a driver (`modprobe softdog soft_margin=5`), and stop other users of the device, such as systemd''s `RuntimeWatchdogSec`.'
      - alert: RoomfenceBmcUnusable
        # A room that loses its power takes its BMCs with it, and is fenced.
        expr: max by (cluster, agent_room) (roomfence_bmcs_unusable) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencebmcunusable
          summary: '{{ $value }} BMCs cannot be used from {{ $labels.agent_room }}'
          description: 'For half an hour, the agents of a room have been unable to use a power switch. Do: run `roomfence check` in that room, and look up the reason.'
      - alert: RoomfenceWatchdogFailures
        expr: increase(roomfence_watchdog_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencewatchdogfailures
          summary: the watchdog of {{ $labels.agent_node }} rejects writes
          description: 'Writes to the watchdog fail. The node may be reset within seconds. Do: drain the node, read `dmesg`, and replace the device or its driver.'
      - alert: RoomfenceWitnessUnreachable
        expr: |-
          roomfence_witness_voting == 1 and roomfence_witness_reachable == 0
            unless on (cluster, job, instance) roomfence_containment{level="kill"} == 1
            and on (cluster, job, instance) roomfence_epoch == on (cluster) group_left () max by (cluster) (roomfence_epoch)
        for: 30s
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencewitnessunreachable
          summary: '{{ $labels.agent_node }} does not reach the witness'
          description: 'An agent cannot reach the witness. If none can for a minute, the witness loses its vote. A room lost before then may need an operator. Do: check `systemctl status roomfence-witness`, and the route from each room.'
      - alert: RoomfenceWitnessLostItsVote
        expr: max_over_time(roomfence_witness_voting[1d]) == 1 and roomfence_witness_voting == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencewitnesslostitsvote
          summary: the witness has no vote any more
          description: 'The witness was unreachable, or returned with older data. Losing the preferred room would need an operator. Do: restore the witness. It votes again after ten seconds.'
      - alert: RoomfenceWitnessDisk
        expr: roomfence_witness_healthy == 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencewitnessdisk
          summary: the witness {{ $labels.instance }} cannot serve its register
          description: 'The witness cannot read or write its register, and will lose its vote. Do: read `journalctl -u roomfence-witness`. Free space or replace the disk, but never restore a backup. The agents fill an empty witness by themselves.'
      - alert: RoomfenceEpochNotInstalled
        expr: |-
          roomfence_epoch_installed == 0 and roomfence_epoch >= 0
            unless on (cluster, job, instance) roomfence_containment{level="kill"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceepochnotinstalled
          summary: '{{ $labels.agent_node }} cannot confirm that a majority has its epoch'
          description: 'The agent does not know that a majority has its epoch, so it proposes no fence. Do: run `roomfence status` there, and repair its links.'
      - alert: RoomfencePeerSilent
        expr: max by (cluster, peer) (roomfence_peer_silence_seconds) > 10 and on (cluster) (max by (cluster) (roomfence_fenced_nodes) == 0 and max by (cluster) (roomfence_epoch) >= 0)
        for: 20s
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencepeersilent
          summary: '{{ $labels.peer }} is silent and not fenced'
          description: 'A node has been silent for more than 10 s and is not fenced. Do: start its agent or repair its link. If it is dead, see "Silent nodes are not fenced" in the runbook.'
      - alert: RoomfencePersistFailures
        expr: increase(roomfence_persist_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencepersistfailures
          summary: '{{ $labels.agent_node }} cannot write its state'
          description: 'The agent cannot save its state. It does not vote, and its node may be fenced. Do: check `df /var/lib/roomfence` and `dmesg`. Free space or replace the disk.'
      - alert: RoomfencePacketsRefused
        expr: sum by (cluster, agent_node, reason) (rate(roomfence_packets_refused_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencepacketsrefused
          summary: '{{ $labels.agent_node }} refuses packets: {{ $labels.reason }}'
          description: 'The agent rejects packets, so their senders count as silent. Do: for the reason `key`, give all nodes the same key.'
      - alert: RoomfenceLate
        expr: increase(roomfence_late_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfencelate
          summary: the agent on {{ $labels.agent_node }} is often late
          description: 'The agent often gets no CPU time, or the clock jumps. A longer delay would pause the node. Do: check load, memory pressure, steal time and `chronyc tracking`.'
      - alert: RoomfenceApiUnreachable
        expr: |-
          roomfence_api_reachable == 0
            unless on (cluster, job, instance) roomfence_containment{level="kill"} == 1
            and on (cluster, job, instance) roomfence_epoch == on (cluster) group_left () max by (cluster) (roomfence_epoch)
        for: 2m
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceapiunreachable
          summary: '{{ $labels.agent_node }} reaches no API server'
          description: 'The agent has reached no API server for two minutes. It can decide a fence, but not execute it. Do: check `kubectl get --raw /readyz`, and restore an API server in the surviving room.'
      - alert: RoomfenceVolumesFrozen
        expr: |-
          roomfence_storage_resources_frozen > 0
            unless on (cluster, job, instance) roomfence_containment{level="kill"} == 1
            and on (cluster, job, instance) roomfence_epoch == on (cluster) group_left () max by (cluster) (roomfence_epoch)
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencevolumesfrozen
          summary: 'the writers of {{ $value }} DRBD volumes on {{ $labels.agent_node }} are frozen'
          description: 'DRBD writers on this node have been frozen for a minute. Do: read `status.stuck` of the Fence, which says what each volume waits for.'
      - alert: RoomfenceStoragePathCut
        expr: roomfence_storage_path_cut_resources > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencestoragepathcut
          summary: 'the storage path from {{ $labels.agent_node }} to {{ $labels.peer }} is cut: {{ $value }} volumes are frozen{{ with $labels.maintenance }}. To get all VMs running: roomfence maintenance {{ . }} --by NAME{{ end }}'
          description: 'DRBD lost a peer that still sends heartbeats. Nothing is fenced, and in freeze mode the writers hang. Do: repair the storage network. If that takes too long, run the `maintenance` command that this alert and `status` print. It kills the VMs of one node or room, which restart elsewhere, and the other writers resume. After the repair, run `end-maintenance` with the same options. If the network works and other volumes are connected, DRBD is refusing the connection. If no command is printed, only a repair of the network may help: the VM can have lost the only replica that it can read.'
      - alert: RoomfenceReplicaSkipped
        expr: roomfence_storage_replicas_skipped > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencereplicaskipped
          summary: '{{ $value }} replicas on {{ $labels.peer }} may lack writes, as {{ $labels.agent_node }} reports'
          description: 'A replica is suspect: DRBD calls it UpToDate, but it may lack writes. The agents repair it once it is connected and unused, and the alert lasts until then. It also fires if two replicas differ, if their resync makes no progress, if a diskless node keeps an older data generation, or if DRBD keeps refusing a connection. Do: if the alarm names a closed connection or an older data generation, follow A refused connection. If it names blocks that are still not copied, see Kept marks. Otherwise run `roomfence volumes`. If no resync runs, repair the replica. If a resync makes no progress, check that its target reaches the VM''s node. Then stop or move the VM, so that the agents can reconnect the replicas. If the alarm stays, check both disks.'
      - alert: RoomfenceDrbdCommandFails
        expr: increase(roomfence_drbd_command_failures_total[5m]) > 3
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfencedrbdcommandfails
          summary: 'drbdsetup {{ $labels.command }} fails on {{ $labels.agent_node }}'
          description: 'A `drbdsetup` command fails repeatedly, and its volumes stay frozen. Do: read the error in the agent''s log. `resume-io` needs a writable `/run/lock` in the pod. If a command hangs in the kernel, as after a snapshot of a frozen file system on DRBD 9.3, bring the peer back, or drain and reboot this node.'
      - alert: RoomfenceFreezeModeMissing
        expr: roomfence_storage_resources_without_freeze_mode > 0
        for: 1h
        labels: { severity: info }
        annotations:
          runbook_url: docs/runbook.md#roomfencefreezemodemissing
          summary: '{{ $value }} DRBD resources on {{ $labels.agent_node }} are not in freeze mode'
          description: 'Some DRBD volumes lack freeze mode. Their failover takes about 20 s longer. Do: set the options that `roomfence status` names. During a resync, wait.'
      - alert: RoomfenceConditionCritical
        expr: max by (cluster, id, subject, summary, next) (roomfence_condition_alert{severity="critical"}) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: docs/runbook.md#roomfenceconditioncritical
          summary: '{{ $labels.subject }} {{ $labels.summary }}'
          description: 'Next step: {{ $labels.next }}. `roomfence status` gives the reason.'
      - alert: RoomfenceConditionWarning
        expr: max by (cluster, id, subject, summary, next) (roomfence_condition_alert{severity="warning"}) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: docs/runbook.md#roomfenceconditionwarning
          summary: '{{ $labels.subject }} {{ $labels.summary }}'
          description: 'Next step: {{ $labels.next }}. `roomfence status` gives the reason.'
