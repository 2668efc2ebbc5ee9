# Captured by `lab drill --on hashicorp`. A captured second counts as 30 seconds, also in rates.
rule_files: [../../src/diagnose/alerts-hashicorp.yml]
evaluation_interval: 30s
tests:
  - name: RaftSlowDisk drill 3
    interval: 30s
    input_series:
      - { series: 'consul_raft_leader_dispatchLog_sum{job="consul",instance="n3"}', values: '100 316 658 781 1176 1315 1315 2847 2847 2847 4657 4657 4657 4657 4657' }
      - { series: 'consul_raft_leader_dispatchLog_count{job="consul",instance="n3"}', values: '8 40 66 94 127 137 137 140 140 140 142 142 142 142 142' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftSlowDisk",alertstate="firing"}[450s]))
        eval_time: 450s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftSlowContact drill 4
    interval: 30s
    input_series:
      - { series: 'consul_raft_leader_lastContact{quantile="0.99",job="consul",instance="n1"}', values: '43 43 43 226 500 502 724 724 724 724 724 724 724 724 560 560 560 560 521' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftSlowContact",alertstate="firing"}[570s]))
        eval_time: 570s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftNoQuorum drill 9
    interval: 30s
    input_series:
      - { series: 'consul_raft_transition_leader_lease_timeout{job="consul",instance="n1"}', values: '_ _ _ _ 1 1 1 1 1 1 1 1 1' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftNoQuorum",alertstate="firing"}[390s]))
        eval_time: 390s
        exp_samples: [{ labels: '{}', value: 1 }]
