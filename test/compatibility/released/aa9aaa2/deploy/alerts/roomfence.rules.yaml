# Prometheus rules, a first few: what a person should look at. Each says what to do next. For the Prometheus operator, put `groups` under the
# `spec` of a PrometheusRule. Checked with promtool; test/house compares the names with the metrics that exist.
groups:
  - name: roomfence
    rules:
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
          description: 'Nodes that saw both contain themselves until a person picks one. See docs/operations.md.'
      - alert: RoomfenceFencingPaused
        expr: max(roomfence_fencing_paused) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: all fencing is paused by a person, for an hour or more
          description: 'A room that is lost now stays lost. roomfence resume --by NAME, on any node; /status says who paused it.'
      - alert: RoomfenceMaintenance
        expr: max(roomfence_nodes_in_maintenance) > 0
        for: 8h
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes are in maintenance for eight hours or more'
          description: 'They have no vote and are not fenced when they die. When the work is done: roomfence end-maintenance --node NAME --by NAME, on any node.'
      - alert: RoomfencePermitLost
        expr: roomfence_permit_remaining_seconds <= 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no permit: its workloads are paused or killed'
          description: 'No majority acknowledges it. Look at its links and at the witness; /status on port 9810 says who answers.'
      - alert: RoomfenceContainmentNotVerified
        expr: roomfence_containment{level=~"pause|kill"} == 1 and on (job, instance) roomfence_containment_verified == 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} could not verify its {{ $labels.level }}'
          description: 'It no longer pets its watchdog and is about to be reset. Its log names the pods.'
      - alert: RoomfenceWorkloadsHeld
        expr: max(roomfence_held_workloads) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} workloads are held back by a failover'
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
          summary: 'nodes were fenced again soon after they were let back; their un-fence waits for {{ $value | humanizeDuration }}'
          description: 'Find out why: link, power, overload. The Fence object says from when on an un-fence is accepted (status.flapping); "true,force" in the annotation overrides it.'
      - alert: RoomfenceCapacityMissing
        expr: max by (room) (roomfence_capacity_unplaced_pods) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} pods would find no node if {{ $labels.room }} were lost'
          description: 'By their requests, against what is free on the other nodes. The log of the coordinator names the first of them. Add nodes, or lower requests.'
      - alert: RoomfenceNoCoordinator
        expr: sum(roomfence_coordinator) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: no agent carries out fences
          description: 'No agent with a permit knows itself to be the first. Look at permits and at epochs by node.'
      - alert: RoomfenceAgentsGone
        expr: absent(roomfence_epoch)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: no agent is scraped
          description: 'Nobody fences. See `kubectl -n roomfence get pods -o wide`.'
      - alert: RoomfenceNoWatchdog
        expr: roomfence_watchdog_armed == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has no armed watchdog'
          description: 'Its fence would wait for another proof than `timed`. Is the driver loaded (softdog, iTCO_wdt), and does systemd or another program hold the device?'
      - alert: RoomfenceWatchdogFailures
        expr: increase(roomfence_watchdog_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: the watchdog of {{ $labels.instance }} does not take its pets
          description: 'The node is about to be reset.'
      - alert: RoomfenceWitnessUnreachable
        expr: roomfence_witness_voting == 1 and roomfence_witness_reachable == 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not reach the witness'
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
        expr: roomfence_epoch_installed == 0 and roomfence_epoch >= 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not know its epoch to be installed'
          description: 'Until then it proposes no next epoch, so nothing is fenced by it.'
      - alert: RoomfencePeerSilent
        expr: max by (peer) (roomfence_peer_silence_seconds) > 10 and on () max(roomfence_fenced_nodes) == 0
        for: 20s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} is not heard by somebody, and nothing is fenced'
          description: 'A cut between single nodes, a stopped agent, or a veto: /status of the coordinator names the last one.'
      - alert: RoomfencePersistFailures
        expr: increase(roomfence_persist_failures_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot write its state'
          description: 'It says nothing until it can, and so does not vote. Is /var/lib/roomfence full or read-only?'
      - alert: RoomfencePacketsRefused
        expr: sum by (instance, reason) (rate(roomfence_packets_refused_total[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses packets: {{ $labels.reason }}'
          description: 'Usually a key that is not the same on every node.'
      - alert: RoomfenceLate
        expr: increase(roomfence_late_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: the agent on {{ $labels.instance }} is often late
          description: 'It accuses nobody and pets its watchdog late. The node is overloaded, or its clock jumps.'
      - alert: RoomfenceApiUnreachable
        expr: roomfence_api_reachable == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reaches no API server'
          description: 'It can decide, but not carry out a fence.'
      - alert: RoomfenceFreezeModeMissing
        expr: roomfence_storage_resources_without_freeze_mode > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: '{{ $value }} DRBD resources on {{ $labels.instance }} are not in freeze mode'
          description: 'Their VMs wait for the timed proof, 15 to 20 seconds longer. See docs/operations.md.'
