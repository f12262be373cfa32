# A normal failover and return raise nothing but what is so: nodes are fenced, and half an hour later that the other room cannot be spared.
# room-b is lost after a minute and back after 45. It is un-fenced after 50 minutes, runs after 51, and votes after 61, when its replicas are in sync.
# a1 is in the room that survives, b1 in the one that is lost.
rule_files: [../../../deploy/alerts/roomfence.rules.yaml]
evaluation_interval: 15s
tests:
  - name: a room loses its power, and returns
    interval: 15s
    input_series:
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x4 8x194 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "4.5x263" }
      - { series: 'roomfence_containment{instance="a1", level="none"}', values: "1x263" }
      - { series: 'roomfence_containment_verified{instance="a1"}', values: "0x263" }
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x4 2x194 0x63" }
      - { series: 'roomfence_room_survivable{instance="a1", room="room-a"}', values: "1x3 0x239 1x19" }
      - { series: 'roomfence_rooms_without_vote{instance="a1"}', values: "0x199 1x43 0x19" }
      - { series: 'roomfence_coordinator{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_peer_silence_seconds{instance="a1", peer="b1"}', values: "0.3x3 5 15+15x174 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_witness_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_api_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_watchdog_armed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_storage_resources_frozen{instance="a1"}', values: "0x3 2 0x258" }
      - { series: 'roomfence_storage_volumes_without_replica{instance="a1", room="room-b"}', values: "0x3 stale _x194 3x43 0x19" }
      - { series: 'roomfence_storage_path_cut_resources{instance="a1", peer="b1"}', values: "_x4 2 stale _x258" }
      - { series: 'roomfence_epoch{instance="b1"}', values: "7x3 stale _x175 7 8x18 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="b1"}', values: "1x3 stale _x175 1x83" }
      - { series: 'roomfence_permit_remaining_seconds{instance="b1"}', values: "4.5x3 stale _x175 -3600x23 4.5x59" }
      - { series: 'roomfence_containment{instance="b1", level="none"}', values: "1x3 stale _x199 1x59" }
      - { series: 'roomfence_containment{instance="b1", level="pause"}', values: "_x180 1 stale _x18 1x3 stale _x59" }
      - { series: 'roomfence_containment{instance="b1", level="kill"}', values: "_x181 1x18 stale _x63" }
      - { series: 'roomfence_containment_verified{instance="b1"}', values: "0x3 stale _x175 0 1x22 0x59" }
      - { series: 'roomfence_fenced_nodes{instance="b1"}', values: "0x3 stale _x175 0 2x18 0x63" }
      - { series: 'roomfence_coordinator{instance="b1"}', values: "0x3 stale _x175 0x83" }
      - { series: 'roomfence_peer_silence_seconds{instance="b1", peer="a1"}', values: "0.3x3 stale _x175 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="b1"}', values: "1x3 stale _x175 1x83" }
      - { series: 'roomfence_witness_reachable{instance="b1"}', values: "1x3 stale _x175 0 1x82" }
      - { series: 'roomfence_api_reachable{instance="b1"}', values: "1x3 stale _x175 0 1x82" }
      - { series: 'roomfence_watchdog_armed{instance="b1"}', values: "1x3 stale _x175 0 1x82" }
      - { series: 'roomfence_storage_resources_frozen{instance="b1"}', values: "0x3 stale _x175 0x83" }
    promql_expr_test:
      - { eval_time: 45s, expr: &now 'group by (alertname) (ALERTS{alertstate="firing"})' }
      - {
          eval_time: 30m,
          expr: &ever 'group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[2h]))',
          exp_samples: [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }],
        }
      - {
          eval_time: 40m,
          expr: *now,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
      - { eval_time: 55m, expr: *now, exp_samples: [{ labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }] }
      - { eval_time: 62m, expr: *now }
      - {
          eval_time: 65m,
          expr: *ever,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
  # Prometheus hears both rooms. b1 hears neither the other room nor the witness, so it does not learn of its fence before the end of the cut.
  - name: a room is cut off from all others, and returns
    interval: 15s
    input_series:
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x4 8x194 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "4.5x263" }
      - { series: 'roomfence_containment{instance="a1", level="none"}', values: "1x263" }
      - { series: 'roomfence_containment_verified{instance="a1"}', values: "0x263" }
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x4 2x194 0x63" }
      - { series: 'roomfence_room_survivable{instance="a1", room="room-a"}', values: "1x3 0x239 1x19" }
      - { series: 'roomfence_rooms_without_vote{instance="a1"}', values: "0x199 1x43 0x19" }
      - { series: 'roomfence_coordinator{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_peer_silence_seconds{instance="a1", peer="b1"}', values: "0.3x3 5 15+15x174 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_witness_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_api_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_watchdog_armed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_storage_resources_frozen{instance="a1"}', values: "0x3 2 0x258" }
      - { series: 'roomfence_storage_path_cut_resources{instance="a1", peer="b1"}', values: "_x4 2 stale _x258" }
      - { series: 'roomfence_epoch{instance="b1"}', values: "7x180 8x18 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_permit_remaining_seconds{instance="b1"}', values: "4.5x3 1 -15-15x174 -2700 -3600x22 4.5x59" }
      - { series: 'roomfence_operator_needed{instance="b1", wait="votes", next="go and look"}', values: "_x5 1x174 stale _x82" }
      - { series: 'roomfence_containment{instance="b1", level="none"}', values: "1x4 stale _x198 1x59" }
      - { series: 'roomfence_containment{instance="b1", level="pause"}', values: "_x5 1x175 stale _x18 1x3 stale _x59" }
      - { series: 'roomfence_containment{instance="b1", level="kill"}', values: "_x181 1x18 stale _x63" }
      - { series: 'roomfence_containment_verified{instance="b1"}', values: "0x4 1x198 0x59" }
      - { series: 'roomfence_fenced_nodes{instance="b1"}', values: "0x180 2x18 0x63" }
      - { series: 'roomfence_coordinator{instance="b1"}', values: "0x263" }
      - { series: 'roomfence_peer_silence_seconds{instance="b1", peer="a1"}', values: "0.3x3 5 15+15x174 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_witness_reachable{instance="b1"}', values: "1x3 0x176 1x82" }
      - { series: 'roomfence_api_reachable{instance="b1"}', values: "1x3 0x176 1x82" }
      - { series: 'roomfence_watchdog_armed{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_storage_resources_frozen{instance="b1"}', values: "0x3 2x176 0x82" }
    promql_expr_test:
      - { eval_time: 45s, expr: *now }
      - { eval_time: 30m, expr: *ever, exp_samples: [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }] }
      - {
          eval_time: 40m,
          expr: *now,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
      - { eval_time: 55m, expr: *now, exp_samples: [{ labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }] }
      - { eval_time: 62m, expr: *now }
      - {
          eval_time: 65m,
          expr: *ever,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
  # b1 reads in the witness that it is fenced, and reaches no API server.
  - name: the link between the rooms is cut, and mended
    interval: 15s
    input_series:
      - { series: 'roomfence_epoch{instance="a1"}', values: "7x4 8x194 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "4.5x263" }
      - { series: 'roomfence_containment{instance="a1", level="none"}', values: "1x263" }
      - { series: 'roomfence_containment_verified{instance="a1"}', values: "0x263" }
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x4 2x194 0x63" }
      - { series: 'roomfence_room_survivable{instance="a1", room="room-a"}', values: "1x3 0x239 1x19" }
      - { series: 'roomfence_rooms_without_vote{instance="a1"}', values: "0x199 1x43 0x19" }
      - { series: 'roomfence_coordinator{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_peer_silence_seconds{instance="a1", peer="b1"}', values: "0.3x3 5 15+15x174 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_witness_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_api_reachable{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_watchdog_armed{instance="a1"}', values: "1x263" }
      - { series: 'roomfence_storage_resources_frozen{instance="a1"}', values: "0x3 2 0x258" }
      - { series: 'roomfence_storage_path_cut_resources{instance="a1", peer="b1"}', values: "_x4 2 stale _x258" }
      - { series: 'roomfence_epoch{instance="b1"}', values: "7x4 8x194 9x43 10x19" }
      - { series: 'roomfence_epoch_installed{instance="b1"}', values: "1x4 0x194 1x63" }
      - { series: 'roomfence_permit_remaining_seconds{instance="b1"}', values: "4.5x3 1 -3600x198 4.5x59" }
      - { series: 'roomfence_containment{instance="b1", level="none"}', values: "1x4 stale _x198 1x59" }
      - { series: 'roomfence_containment{instance="b1", level="pause"}', values: "_x200 1x3 stale _x59" }
      - { series: 'roomfence_containment{instance="b1", level="kill"}', values: "_x5 1x194 stale _x63" }
      - { series: 'roomfence_containment_verified{instance="b1"}', values: "0x4 1x198 0x59" }
      - { series: 'roomfence_fenced_nodes{instance="b1"}', values: "0x4 2x194 0x63" }
      - { series: 'roomfence_coordinator{instance="b1"}', values: "0x263" }
      - { series: 'roomfence_peer_silence_seconds{instance="b1", peer="a1"}', values: "0.3x3 5 15+15x174 0.3x83" }
      - { series: 'roomfence_witness_voting{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_witness_reachable{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_api_reachable{instance="b1"}', values: "1x3 0x176 1x82" }
      - { series: 'roomfence_watchdog_armed{instance="b1"}', values: "1x263" }
      - { series: 'roomfence_storage_resources_frozen{instance="b1"}', values: "0x3 2 0x258" }
    promql_expr_test:
      - { eval_time: 45s, expr: *now }
      - { eval_time: 30m, expr: *ever, exp_samples: [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }] }
      - {
          eval_time: 40m,
          expr: *now,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
      - { eval_time: 55m, expr: *now, exp_samples: [{ labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }] }
      - { eval_time: 62m, expr: *now }
      - {
          eval_time: 65m,
          expr: *ever,
          exp_samples:
            [{ labels: '{alertname="RoomfenceNodesFenced"}', value: 1 }, { labels: '{alertname="RoomfenceRoomNotSurvivable"}', value: 1 }],
        }
  - name: agents wait for genesis
    interval: 15s
    input_series:
      - { series: 'roomfence_epoch{instance="a1"}', values: "-1x80" }
      - { series: 'roomfence_epoch_installed{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_permit_remaining_seconds{instance="a1"}', values: "-3600x80" }
      - { series: 'roomfence_fenced_nodes{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_coordinator{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_witness_voting{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_witness_reachable{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_api_reachable{instance="a1"}', values: "1x80" }
      - { series: 'roomfence_watchdog_armed{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_containment_verified{instance="a1"}', values: "0x80" }
      - { series: 'roomfence_peer_silence_seconds{instance="a1", peer="b1"}', values: "3600x80" }
    promql_expr_test:
      - { eval_time: 20m, expr: *ever }
