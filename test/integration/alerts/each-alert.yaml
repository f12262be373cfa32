# What each alert is for, run by promtool: it does not fire, fires, and is over. docs/runbook.md says what it means.
#     promtool test rules test/integration/alerts/*.yaml
# `values`: one a minute; 0x3 is four times 0, `_` is none, and `stale` ends a series. No `exp_samples`: the alert does not fire.
rule_files: [../../../deploy/alerts/roomfence.rules.yaml]
evaluation_interval: 1m
tests:
  # For the first three minutes another node has a permit, so somebody goes on.
  - name: RoomfenceOperatorNeeded
    interval: 1m
    input_series:
      - { series: 'roomfence_operator_needed{instance="b1", wait="votes", next="go and look"}', values: "1x13" }
      - { series: 'roomfence_permit_remaining_seconds{instance="b1"}', values: "-9x8 4x5" }
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "4x3 -9x4 4x5" }
    promql_expr_test:
      - { eval_time: 3m, expr: &OperatorNeeded 'count(ALERTS{alertstate="firing", alertname="RoomfenceOperatorNeeded"})' }
      - { eval_time: 6m, expr: *OperatorNeeded, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *OperatorNeeded }
  - name: RoomfenceVmDown
    interval: 1m
    input_series:
      - { series: 'roomfence_vm_down_since_timestamp_seconds{instance="a1", vm="shop/db", state="down"}', values: "_x3 180x3 stale" }
    promql_expr_test:
      - { eval_time: 2m, expr: &VmDown 'count(ALERTS{alertstate="firing", alertname="RoomfenceVmDown"})' }
      - { eval_time: 4m, expr: *VmDown, exp_samples: [{ value: 1 }] }
      - { eval_time: 9m, expr: *VmDown }
  - name: RoomfenceNodesFenced
    interval: 1m
    input_series:
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x2 3x4 0x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &NodesFenced 'count(ALERTS{alertstate="firing", alertname="RoomfenceNodesFenced"})' }
      - { eval_time: 3m, expr: *NodesFenced, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *NodesFenced }
  - name: RoomfenceConflict
    interval: 1m
    input_series:
      - { series: 'roomfence_conflict{instance="a1"}', values: "0x2 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &Conflict 'count(ALERTS{alertstate="firing", alertname="RoomfenceConflict"})' }
      - { eval_time: 3m, expr: *Conflict, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *Conflict }
  - name: RoomfenceInvariantBroken
    interval: 1m
    input_series:
      - { series: 'roomfence_invariant_broken{instance="a1"}', values: "0x2 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &InvariantBroken 'count(ALERTS{alertstate="firing", alertname="RoomfenceInvariantBroken"})' }
      - { eval_time: 3m, expr: *InvariantBroken, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *InvariantBroken }
  - name: RoomfenceNotUnderstood
    interval: 1m
    input_series:
      - { series: 'roomfence_not_understood{instance="a1"}', values: "0x2 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &NotUnderstood 'count(ALERTS{alertstate="firing", alertname="RoomfenceNotUnderstood"})' }
      - { eval_time: 3m, expr: *NotUnderstood, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *NotUnderstood }
  # A rolling update of the configuration is over sooner.
  - name: RoomfenceOtherTimes
    interval: 1m
    input_series:
      - { series: 'roomfence_other_times{instance="a1", peer="b1", time="permitMs"}', values: "_ 1x29 stale _ 1x33 stale _x4" }
    promql_expr_test:
      - { eval_time: 30m, expr: &OtherTimes 'count(ALERTS{alertstate="firing", alertname="RoomfenceOtherTimes"})' }
      - { eval_time: 63m, expr: *OtherTimes, exp_samples: [{ value: 1 }] }
      - { eval_time: 68m, expr: *OtherTimes }
  - name: RoomfenceFencingSuspended
    interval: 1m
    input_series:
      - { series: 'roomfence_fencing_suspended{instance="a1"}', values: "0 1x59 0x1 1x63 0x4" }
    promql_expr_test:
      - { eval_time: 60m, expr: &FencingSuspended 'count(ALERTS{alertstate="firing", alertname="RoomfenceFencingSuspended"})' }
      - { eval_time: 123m, expr: *FencingSuspended, exp_samples: [{ value: 1 }] }
      - { eval_time: 128m, expr: *FencingSuspended }
  - name: RoomfenceMaintenance
    interval: 1m
    input_series:
      - { series: 'roomfence_nodes_in_maintenance{instance="a1"}', values: "0 2x479 0x1 2x483 0x4" }
    promql_expr_test:
      - { eval_time: 480m, expr: &Maintenance 'count(ALERTS{alertstate="firing", alertname="RoomfenceMaintenance"})' }
      - { eval_time: 963m, expr: *Maintenance, exp_samples: [{ value: 1 }] }
      - { eval_time: 968m, expr: *Maintenance }
  - name: RoomfenceRoomNotSurvivable
    interval: 1m
    input_series:
      - { series: 'roomfence_room_survivable{instance="a1", room="room-a"}', values: "1 0x29 1x1 0x33 1x4" }
    promql_expr_test:
      - { eval_time: 30m, expr: &RoomNotSurvivable 'count(ALERTS{alertstate="firing", alertname="RoomfenceRoomNotSurvivable"})' }
      - { eval_time: 63m, expr: *RoomNotSurvivable, exp_samples: [{ value: 1 }] }
      - { eval_time: 68m, expr: *RoomNotSurvivable }
  - name: RoomfenceVolumesWithoutReplica
    interval: 1m
    input_series:
      - { series: 'roomfence_storage_volumes_without_replica{instance="a1", room="room-b"}', values: "0 1x59 0x1 1x63 0x4" }
      - { series: 'roomfence_storage_volumes_without_replica{instance="a2", room="room-b"}', values: "0 1x59 0x1 2x63 0x4" }
    promql_expr_test:
      - { eval_time: 60m, expr: &VolumesWithoutReplica 'count(ALERTS{alertstate="firing", alertname="RoomfenceVolumesWithoutReplica"})' }
      - { eval_time: 123m, expr: *VolumesWithoutReplica, exp_samples: [{ value: 1 }] }
      - { eval_time: 128m, expr: *VolumesWithoutReplica }
  - name: RoomfenceRoomWithoutVote
    interval: 1m
    input_series:
      - { series: 'roomfence_rooms_without_vote{instance="a1"}', values: "0 1x29 0x1 1x33 0x4" }
    promql_expr_test:
      - { eval_time: 30m, expr: &RoomWithoutVote 'count(ALERTS{alertstate="firing", alertname="RoomfenceRoomWithoutVote"})' }
      - { eval_time: 63m, expr: *RoomWithoutVote, exp_samples: [{ value: 1 }] }
      - { eval_time: 68m, expr: *RoomWithoutVote }
  - name: RoomfencePermitLost
    interval: 1m
    input_series:
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "4.5 -1x1 4.5x1 -1x5 4.5x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 2m, expr: &PermitLost 'count(ALERTS{alertstate="firing", alertname="RoomfencePermitLost"})' }
      - { eval_time: 7m, expr: *PermitLost, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *PermitLost }
  - name: RoomfenceHeartbeatsDropped
    interval: 1m
    input_series:
      - { series: 'roomfence_packets_dropped_total{instance="a1"}', values: "5x7 9x20" }
    promql_expr_test:
      - { eval_time: 7m, expr: &HeartbeatsDropped 'count(ALERTS{alertstate="firing", alertname="RoomfenceHeartbeatsDropped"})' }
      - { eval_time: 9m, expr: *HeartbeatsDropped, exp_samples: [{ value: 1 }] }
      - { eval_time: 15m, expr: *HeartbeatsDropped }
  # Some are always lost while a peer starts.
  - name: RoomfencePacketsUnsent
    interval: 1m
    input_series:
      - { series: 'roomfence_packets_unsent_total{instance="a1", reason="system"}', values: "0+1x20 20+30x14 440x15" }
    promql_expr_test:
      - { eval_time: 20m, expr: &PacketsUnsent 'count(ALERTS{alertstate="firing", alertname="RoomfencePacketsUnsent"})' }
      - { eval_time: 30m, expr: *PacketsUnsent, exp_samples: [{ value: 1 }] }
      - { eval_time: 45m, expr: *PacketsUnsent }
  - name: RoomfencePeerMoved
    interval: 1m
    input_series:
      - {
          series: 'roomfence_peer_at_other_address{instance="a1", peer="b1", known="10.0.0.1", seen="10.0.0.9"}',
          values: "_ 1 stale _ 1x4 stale _x4",
        }
    promql_expr_test:
      - { eval_time: 1m, expr: &PeerMoved 'count(ALERTS{alertstate="firing", alertname="RoomfencePeerMoved"})' }
      - { eval_time: 5m, expr: *PeerMoved, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *PeerMoved }
  # Fourteen days are 1209600 s.
  - name: RoomfenceWitnessCertificateEnds
    interval: 1m
    input_series:
      - { series: 'roomfence_witness_certificate_remaining_seconds{instance="witness"}', values: "1209720-60x4 31536000x5" }
    promql_expr_test:
      - { eval_time: 2m, expr: &WitnessCertificateEnds 'count(ALERTS{alertstate="firing", alertname="RoomfenceWitnessCertificateEnds"})' }
      - { eval_time: 4m, expr: *WitnessCertificateEnds, exp_samples: [{ value: 1 }] }
      - { eval_time: 6m, expr: *WitnessCertificateEnds }
  # A pause takes a moment.
  - name: RoomfenceContainmentNotVerified
    interval: 1m
    input_series:
      - { series: 'roomfence_containment_verified{instance="a1"}', values: "1 0 1x1 0x4 1x4" }
      - { series: 'roomfence_containment{instance="a1", level="pause"}', values: "1x20" }
    promql_expr_test:
      - { eval_time: 1m, expr: &ContainmentNotVerified 'count(ALERTS{alertstate="firing", alertname="RoomfenceContainmentNotVerified"})' }
      - { eval_time: 5m, expr: *ContainmentNotVerified, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *ContainmentNotVerified }
  - name: RoomfenceContainmentBlind
    interval: 1m
    input_series:
      - { series: 'roomfence_containment_blind{instance="a1"}', values: "0 1 0x1 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 1m, expr: &ContainmentBlind 'count(ALERTS{alertstate="firing", alertname="RoomfenceContainmentBlind"})' }
      - { eval_time: 5m, expr: *ContainmentBlind, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *ContainmentBlind }
  - name: RoomfenceWorkloadsBlocked
    interval: 1m
    input_series:
      - { series: 'roomfence_blocked_workloads{instance="a1"}', values: "0 1 0x1 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 1m, expr: &WorkloadsBlocked 'count(ALERTS{alertstate="firing", alertname="RoomfenceWorkloadsBlocked"})' }
      - { eval_time: 5m, expr: *WorkloadsBlocked, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *WorkloadsBlocked }
  - name: RoomfenceWorkloadsUnplaced
    interval: 1m
    input_series:
      - { series: 'roomfence_unplaced_workloads{instance="a1"}', values: "0 1 0x1 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 1m, expr: &WorkloadsUnplaced 'count(ALERTS{alertstate="firing", alertname="RoomfenceWorkloadsUnplaced"})' }
      - { eval_time: 5m, expr: *WorkloadsUnplaced, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *WorkloadsUnplaced }
  - name: RoomfenceVolumesStillAttached
    interval: 1m
    input_series:
      - { series: 'roomfence_volume_attachments_late{instance="a1", blocks="true"}', values: "0x2 1x4 0x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &VolumesStillAttached 'count(ALERTS{alertstate="firing", alertname="RoomfenceVolumesStillAttached"})' }
      - { eval_time: 3m, expr: *VolumesStillAttached, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *VolumesStillAttached }
  - name: RoomfenceFlapping
    interval: 1m
    input_series:
      - { series: 'roomfence_unfence_backoff_seconds{instance="a1", node="b1"}', values: "_x3 300x4 stale _x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &Flapping 'count(ALERTS{alertstate="firing", alertname="RoomfenceFlapping"})' }
      - { eval_time: 3m, expr: *Flapping, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *Flapping }
  - name: RoomfenceCapacityMissing
    interval: 1m
    input_series:
      - { series: 'roomfence_capacity_unplaced_pods{instance="a1", room="room-b"}', values: "0 3x14 0x1 3x18 0x4" }
    promql_expr_test:
      - { eval_time: 15m, expr: &CapacityMissing 'count(ALERTS{alertstate="firing", alertname="RoomfenceCapacityMissing"})' }
      - { eval_time: 33m, expr: *CapacityMissing, exp_samples: [{ value: 1 }] }
      - { eval_time: 38m, expr: *CapacityMissing }
  - name: RoomfenceVmUnprotected
    interval: 1m
    input_series:
      - { series: 'roomfence_vm_unprotected{instance="a1", vm="shop/db", room="b"}', values: "1x12 stale" }
    promql_expr_test:
      - { eval_time: 9m, expr: &VmUnprotected 'count(ALERTS{alertstate="firing", alertname="RoomfenceVmUnprotected"})' }
      - { eval_time: 11m, expr: *VmUnprotected, exp_samples: [{ value: 1 }] }
      - { eval_time: 14m, expr: *VmUnprotected }
  - name: RoomfenceNodeUnguarded
    interval: 1m
    input_series:
      - { series: 'roomfence_node_unguarded{instance="a1", node="x1"}', values: "1x5 _x4 1x14 stale _x4" }
    promql_expr_test:
      - { eval_time: 9m, expr: &NodeUnguarded 'count(ALERTS{alertstate="firing", alertname="RoomfenceNodeUnguarded"})' }
      - { eval_time: 23m, expr: *NodeUnguarded, exp_samples: [{ value: 1 }] }
      - { eval_time: 28m, expr: *NodeUnguarded }
  # When it dies, another one takes over within seconds.
  - name: RoomfenceNoCoordinator
    interval: 1m
    input_series:
      - { series: 'roomfence_coordinator{instance="a1"}', values: "1 0 1x1 0x4 1x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 1m, expr: &NoCoordinator 'count(ALERTS{alertstate="firing", alertname="RoomfenceNoCoordinator"})' }
      - { eval_time: 5m, expr: *NoCoordinator, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *NoCoordinator }
  - name: RoomfenceAgentsGone
    interval: 1m
    input_series:
      - { series: 'roomfence_epoch{instance="a1"}', values: "7 stale _ 7x1 stale _x5 7x5" }
    promql_expr_test:
      - { eval_time: 2m, expr: &AgentsGone 'count(ALERTS{alertstate="firing", alertname="RoomfenceAgentsGone"})' }
      - { eval_time: 7m, expr: *AgentsGone, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *AgentsGone }
  # A node that has just booted opens it with its first permit or kill.
  - name: RoomfenceNoWatchdog
    interval: 1m
    input_series:
      - { series: 'roomfence_watchdog_armed{instance="a1"}', values: "1 0x4 1x1 0x8 1x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 5m, expr: &NoWatchdog 'count(ALERTS{alertstate="firing", alertname="RoomfenceNoWatchdog"})' }
      - { eval_time: 13m, expr: *NoWatchdog, exp_samples: [{ value: 1 }] }
      - { eval_time: 18m, expr: *NoWatchdog }
  - name: RoomfenceBmcUnusable
    interval: 1m
    input_series:
      - { series: 'roomfence_bmcs_unusable{instance="a1", agent_room="room-a"}', values: "0 1x29 0x1 1x33 0x4" }
    promql_expr_test:
      - { eval_time: 30m, expr: &BmcUnusable 'count(ALERTS{alertstate="firing", alertname="RoomfenceBmcUnusable"})' }
      - { eval_time: 63m, expr: *BmcUnusable, exp_samples: [{ value: 1 }] }
      - { eval_time: 68m, expr: *BmcUnusable }
  - name: RoomfenceWatchdogFailures
    interval: 1m
    input_series:
      - { series: 'roomfence_watchdog_failures_total{instance="a1"}', values: "0x7 2x20" }
    promql_expr_test:
      - { eval_time: 7m, expr: &WatchdogFailures 'count(ALERTS{alertstate="firing", alertname="RoomfenceWatchdogFailures"})' }
      - { eval_time: 9m, expr: *WatchdogFailures, exp_samples: [{ value: 1 }] }
      - { eval_time: 15m, expr: *WatchdogFailures }
  - name: RoomfenceWitnessUnreachable
    interval: 1m
    input_series:
      - { series: 'roomfence_witness_reachable{instance="a1"}', values: "1 0 1x1 0x4 1x4" }
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "1x20" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 1m, expr: &WitnessUnreachable 'count(ALERTS{alertstate="firing", alertname="RoomfenceWitnessUnreachable"})' }
      - { eval_time: 5m, expr: *WitnessUnreachable, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *WitnessUnreachable }
  - name: RoomfenceWitnessLostItsVote
    interval: 1m
    input_series:
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "1 0x1 1x1 0x5 1x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &WitnessLostItsVote 'count(ALERTS{alertstate="firing", alertname="RoomfenceWitnessLostItsVote"})' }
      - { eval_time: 7m, expr: *WitnessLostItsVote, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *WitnessLostItsVote }
  - name: RoomfenceWitnessDisk
    interval: 1m
    input_series:
      - { series: 'roomfence_witness_healthy{instance="witness"}', values: "1x2 0x4 1x4" }
    promql_expr_test:
      - { eval_time: 2m, expr: &WitnessDisk 'count(ALERTS{alertstate="firing", alertname="RoomfenceWitnessDisk"})' }
      - { eval_time: 3m, expr: *WitnessDisk, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *WitnessDisk }
  - name: RoomfenceEpochNotInstalled
    interval: 1m
    input_series:
      - { series: 'roomfence_epoch_installed{instance="a1"}', values: "1 0x1 1x1 0x5 1x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 2m, expr: &EpochNotInstalled 'count(ALERTS{alertstate="firing", alertname="RoomfenceEpochNotInstalled"})' }
      - { eval_time: 7m, expr: *EpochNotInstalled, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *EpochNotInstalled }
  - name: RoomfencePeerSilent
    interval: 1m
    input_series:
      - { series: 'roomfence_peer_silence_seconds{instance="a1", peer="b1"}', values: "0.3 30 0.3x1 30x4 0.3x4" }
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x20" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 1m, expr: &PeerSilent 'count(ALERTS{alertstate="firing", alertname="RoomfencePeerSilent"})' }
      - { eval_time: 5m, expr: *PeerSilent, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *PeerSilent }
  - name: RoomfencePersistFailures
    interval: 1m
    input_series:
      - { series: 'roomfence_persist_failures_total{instance="a1"}', values: "0x7 3x20" }
    promql_expr_test:
      - { eval_time: 7m, expr: &PersistFailures 'count(ALERTS{alertstate="firing", alertname="RoomfencePersistFailures"})' }
      - { eval_time: 9m, expr: *PersistFailures, exp_samples: [{ value: 1 }] }
      - { eval_time: 15m, expr: *PersistFailures }
  # While keys are changed, some packets are refused.
  - name: RoomfencePacketsRefused
    interval: 1m
    input_series:
      - { series: 'roomfence_packets_refused_total{instance="a1", reason="key"}', values: "0+60x5 300x20 300+60x20 1500x20" }
    promql_expr_test:
      - { eval_time: 9m, expr: &PacketsRefused 'count(ALERTS{alertstate="firing", alertname="RoomfencePacketsRefused"})' }
      - { eval_time: 45m, expr: *PacketsRefused, exp_samples: [{ value: 1 }] }
      - { eval_time: 60m, expr: *PacketsRefused }
  - name: RoomfenceLate
    interval: 1m
    input_series:
      - { series: 'roomfence_late_total{instance="a1"}', values: "0x9 2x20 9x40" }
    promql_expr_test:
      - { eval_time: 12m, expr: &Late 'count(ALERTS{alertstate="firing", alertname="RoomfenceLate"})' }
      - { eval_time: 35m, expr: *Late, exp_samples: [{ value: 1 }] }
      - { eval_time: 55m, expr: *Late }
  - name: RoomfenceApiUnreachable
    interval: 1m
    input_series:
      - { series: 'roomfence_api_reachable{instance="a1"}', values: "1 0x1 1x1 0x5 1x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 2m, expr: &ApiUnreachable 'count(ALERTS{alertstate="firing", alertname="RoomfenceApiUnreachable"})' }
      - { eval_time: 7m, expr: *ApiUnreachable, exp_samples: [{ value: 1 }] }
      - { eval_time: 12m, expr: *ApiUnreachable }
  # Until a fence has its proof, they stand still for some seconds.
  - name: RoomfenceVolumesFrozen
    interval: 1m
    input_series:
      - { series: 'roomfence_storage_resources_frozen{instance="a1"}', values: "0 2 0x1 2x4 0x4" }
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x60" }
    promql_expr_test:
      - { eval_time: 1m, expr: &VolumesFrozen 'count(ALERTS{alertstate="firing", alertname="RoomfenceVolumesFrozen"})' }
      - { eval_time: 5m, expr: *VolumesFrozen, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *VolumesFrozen }
  - name: RoomfenceStoragePathCut
    interval: 1m
    input_series:
      - { series: 'roomfence_storage_path_cut_resources{instance="a1", peer="b1"}', values: "_ 2 stale _ 2x4 stale _x4" }
    promql_expr_test:
      - { eval_time: 1m, expr: &StoragePathCut 'count(ALERTS{alertstate="firing", alertname="RoomfenceStoragePathCut"})' }
      - { eval_time: 5m, expr: *StoragePathCut, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *StoragePathCut }
  - name: RoomfenceReplicaSkipped
    interval: 1m
    input_series:
      - { series: 'roomfence_storage_replicas_skipped{instance="a1", peer="b1"}', values: "_ 2 stale _ 2x4 stale _x4" }
    promql_expr_test:
      - { eval_time: 1m, expr: &ReplicaSkipped 'count(ALERTS{alertstate="firing", alertname="RoomfenceReplicaSkipped"})' }
      - { eval_time: 5m, expr: *ReplicaSkipped, exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: *ReplicaSkipped }
  # One that fails once is tried again.
  - name: RoomfenceDrbdCommandFails
    interval: 1m
    input_series:
      - { series: 'roomfence_drbd_command_failures_total{instance="a1", command="resume-io"}', values: "1x7 2x10 2+20x9 182x20" }
    promql_expr_test:
      - { eval_time: 9m, expr: &DrbdCommandFails 'count(ALERTS{alertstate="firing", alertname="RoomfenceDrbdCommandFails"})' }
      - { eval_time: 25m, expr: *DrbdCommandFails, exp_samples: [{ value: 1 }] }
      - { eval_time: 40m, expr: *DrbdCommandFails }
  - name: RoomfenceFreezeModeMissing
    interval: 1m
    input_series:
      - { series: 'roomfence_storage_resources_without_freeze_mode{instance="a1"}', values: "0 1x59 0x1 1x63 0x4" }
    promql_expr_test:
      - { eval_time: 60m, expr: &FreezeModeMissing 'count(ALERTS{alertstate="firing", alertname="RoomfenceFreezeModeMissing"})' }
      - { eval_time: 123m, expr: *FreezeModeMissing, exp_samples: [{ value: 1 }] }
      - { eval_time: 128m, expr: *FreezeModeMissing }
  - name: RoomfenceConditionCritical
    interval: 1m
    input_series:
      - { series: 'roomfence_condition_alert{instance="a1", id="Example", severity="critical", subject="b1"}', values: "_ _ _ 1x3 stale" }
    promql_expr_test:
      - { eval_time: 2m, expr: &ConditionCritical 'count(ALERTS{alertstate="firing", alertname="RoomfenceConditionCritical"})' }
      - { eval_time: 3m, expr: *ConditionCritical, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *ConditionCritical }
  - name: RoomfenceConditionWarning
    interval: 1m
    input_series:
      - { series: 'roomfence_condition_alert{instance="a1", id="Example", severity="warning", subject="b1"}', values: "_ _ _ 1x3 stale" }
    promql_expr_test:
      - { eval_time: 2m, expr: &ConditionWarning 'count(ALERTS{alertstate="firing", alertname="RoomfenceConditionWarning"})' }
      - { eval_time: 3m, expr: *ConditionWarning, exp_samples: [{ value: 1 }] }
      - { eval_time: 8m, expr: *ConditionWarning }
