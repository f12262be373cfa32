# One Prometheus watches two clusters. "east" is healthy and has a higher epoch. It must not silence the alerts of "west".
rule_files: [../../../deploy/alerts/roomfence.rules.yaml]
evaluation_interval: 30s
tests:
  - name: a cluster that is down beside a healthy one
    interval: 1m
    input_series:
      - { series: 'roomfence_epoch{cluster="east",instance="1"}', values: 40x20 }
      - { series: 'roomfence_permit_remaining_seconds{cluster="east",instance="1"}', values: 4x20 }
      - { series: 'roomfence_coordinator{cluster="east",instance="1"}', values: 1x20 }
      - { series: 'roomfence_epoch{cluster="west",instance="1"}', values: 3x20 }
      - { series: 'roomfence_permit_remaining_seconds{cluster="west",instance="1"}', values: 0x20 }
      - { series: 'roomfence_coordinator{cluster="west",instance="1"}', values: 0x20 }
      - { series: 'roomfence_api_reachable{cluster="west",instance="1"}', values: 0x20 }
      - { series: 'roomfence_operator_needed{cluster="west",instance="1",wait="votes",next="act"}', values: 1x20 }
      - { series: 'roomfence_storage_resources_frozen{cluster="west",instance="1"}', values: 9x20 }
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{cluster="west"}', value: 5 }]
  - name: all agents of one cluster disappear
    interval: 1m
    input_series:
      - { series: 'roomfence_epoch{cluster="east"}', values: 40x20 }
      - { series: 'roomfence_epoch{cluster="west"}', values: 3x2 }
    promql_expr_test:
      - expr: count by (cluster, alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{cluster="west",alertname="RoomfenceAgentsGone"}', value: 1 }]
  - name: the scrape target has its own node label
    interval: 1m
    input_series:
      - { series: 'roomfence_node_unguarded{node="a1",exported_node="x1"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (node) (ALERTS{alertstate="firing",alertname="RoomfenceNodeUnguarded"})
        eval_time: 15m
        exp_samples: [{ labels: '{node="x1"}', value: 1 }]
