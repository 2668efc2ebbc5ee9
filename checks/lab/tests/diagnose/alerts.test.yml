# Captured from etcd while each cause was injected. A captured second counts as 30 seconds, also in rates.
rule_files: [../../src/diagnose/alerts.yml]
evaluation_interval: 30s
tests:
  - name: RaftSlowDisk slow-disk-11-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="0.064"}', values: '8 29 46 70 92 106 106 106 106 106 106 106 106' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="0.128"}', values: '8 29 46 70 92 106 106 106 106 106 106 106 106' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="+Inf"}', values: '8 29 46 70 92 106 109 112 114 117 119 122 125' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="0.064"}', values: '6 27 44 68 91 105 111 116 120 124 126 130 134' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="0.128"}', values: '6 27 44 68 91 105 111 116 120 124 126 130 134' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="+Inf"}', values: '6 27 44 68 91 105 111 116 120 124 126 130 134' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="0.064"}', values: '9 32 45 72 93 106 110 115 119 122 127 131 136' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="0.128"}', values: '9 32 45 72 93 106 110 115 119 122 127 131 136' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="+Inf"}', values: '9 32 45 72 93 106 110 115 119 122 127 131 136' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftSlowDisk",alertstate="firing"}[390s]))
        eval_time: 390s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftSlowDiskMajority slow-disks-11-3.4
    interval: 30s
    input_series:
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="0.064"}', values: '8 32 54 76 94 109 109 109 109 109 109 109 109 109 109 109 109 109 109' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="0.128"}', values: '8 32 54 76 94 109 109 109 109 109 109 109 109 109 109 109 109 109 109' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n1",le="+Inf"}', values: '8 32 54 76 94 109 110 111 112 114 116 117 118 119 121 123 125 127 128' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1x18' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="0.064"}', values: '9 34 58 81 101 116 116 116 116 116 116 116 116 116 116 116 116 116 116' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="0.128"}', values: '9 34 58 81 101 116 116 116 116 116 116 116 116 116 116 116 116 116 116' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n2",le="+Inf"}', values: '9 34 58 81 101 116 117 118 119 121 121 123 124 125 126 128 129 131 132' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1x18' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="0.064"}', values: '6 28 51 74 92 106 106 106 106 106 106 106 106 106 106 106 106 106 106' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="0.128"}', values: '6 28 51 74 92 106 106 106 106 106 106 106 106 106 106 106 106 106 106' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="n3",le="+Inf"}', values: '6 28 51 74 92 106 107 109 111 112 113 114 116 117 119 121 122 124 125' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1x18' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftSlowDiskMajority",alertstate="firing"}[570s]))
        eval_time: 570s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftFlapping bad-links-11-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n1"}', values: '1 1 1 1 1 1 1 2 2 2 2 2 3 3 3 3 4 4 4 4 4 4' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 1 1 2 2 2 2 3 3 3 3 4 4 4 4 5 5' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n3"}', values: '1 1 1 1 1 1 1 2 2 2 2 2 3 3 3 3 4 4 4 4 5 5' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftFlapping",alertstate="firing"}[660s]))
        eval_time: 660s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftServerCutOff partition-11-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1x13' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 1 1 0 0 0 0 0 0' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 1 stale' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftServerCutOff",alertstate="firing"}[420s]))
        eval_time: 420s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftNoQuorum lost-quorum-11-3.4
    interval: 30s
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1 1 1 1 1 stale stale stale stale stale stale stale stale' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 0 0 0 0 0 0 0' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1 1 1 1 1 stale stale stale stale stale stale stale stale' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftNoQuorum",alertstate="firing"}[390s]))
        eval_time: 390s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftServerPaused paused-11-3.4
    interval: 30s
    input_series:
      - { series: 'up{job="etcd",instance="n1"}', values: '1x16' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1x16' }
      - { series: 'process_start_time_seconds{job="etcd",instance="n1"}', values: '939124x16' }
      - { series: 'up{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 0 0 0 0 0 0 0 1 1 1 1' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 stale stale stale stale stale stale stale 1 1 1 1' }
      - { series: 'process_start_time_seconds{job="etcd",instance="n2"}', values: '939124 939124 939124 939124 939124 939124 stale stale stale stale stale stale stale 939124 939124 939124 939124' }
      - { series: 'up{job="etcd",instance="n3"}', values: '1x16' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1x16' }
      - { series: 'process_start_time_seconds{job="etcd",instance="n3"}', values: '939124x16' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftServerPaused",alertstate="firing"}[510s]))
        eval_time: 510s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftMemberRejected mismatch-12-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1x17' }
      - { series: 'etcd_network_peer_sent_failures_total{job="etcd",instance="n1",To="69613aab7e17b22b"}', values: 'stale stale stale stale stale stale stale stale stale stale stale 60 60 60 60 60 60 60' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1x17' }
      - { series: 'etcd_network_peer_sent_failures_total{job="etcd",instance="n2",To="69613aab7e17b22b"}', values: 'stale stale stale stale stale stale 300 600 900 1200 1500 1800 2100 2400 2700 3000 3300 3600' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1 1 1 1 1 1 stale stale stale stale stale stale stale stale stale stale stale stale' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftMemberRejected",alertstate="firing"}[540s]))
        eval_time: 540s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftFollowerBehind behind-11-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n1"}', values: '240 1710 2970 3960 4920 5880 6000 6180 6240 6450 6600 6840 6930 7110 7500 7590 7680 7920' }
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n2"}', values: '240 1710 3030 4020 4950 7020 8940 10650 13260 15870 18720 21660 24480 27720 30630 33780 36780 40050' }
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n3"}', values: '240 1740 3030 4050 4950 7050 9060 10680 13320 15990 18900 21690 24540 27750 30750 33840 36870 40200' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftFollowerBehind",alertstate="firing"}[540s]))
        eval_time: 540s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftOverload overload-11-3.5
    interval: 30s
    input_series:
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n1"}', values: '240 990 1410 1980 2550 3390 6180 7200 8280 9450 10320 11310 12600 13650 14730 15900 17160 18210 19590 20670' }
      - { series: 'etcd_server_proposals_pending{job="etcd",instance="n1"}', values: '0 0 0 0 0 0 13 13 13 13 14 13 16 14 13 15 13 12 15 11' }
      - { series: 'etcd_server_slow_apply_total{job="etcd",instance="n1"}', values: '0 0 0 0 0 0 0 150 240 330 450 570 630 720 810 870 930 990 1020 1110' }
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n2"}', values: '240 1020 1440 2010 2580 3450 6180 7200 8280 9450 10320 11310 12600 13710 14730 15900 17160 18540 19770 20850' }
      - { series: 'etcd_server_proposals_pending{job="etcd",instance="n2"}', values: '0 0 0 0 0 0 13 11 13 14 11 12 14 11 10 10 12 14 12 10' }
      - { series: 'etcd_server_slow_apply_total{job="etcd",instance="n2"}', values: '0 0 0 0 0 0 0 90 150 300 390 450 540 660 780 840 930 960 1050 1170' }
      - { series: 'etcd_server_proposals_committed_total{job="etcd",instance="n3"}', values: '240 1050 1500 2010 2610 3480 6210 7260 8430 9540 10530 11370 12690 13920 14910 16050 17280 18660 19860 20970' }
      - { series: 'etcd_server_proposals_pending{job="etcd",instance="n3"}', values: '0 0 0 0 0 0 10 10 10 10 11 11 12 11 10 11 11 11 11 11' }
      - { series: 'etcd_server_slow_apply_total{job="etcd",instance="n3"}', values: '0 0 0 0 0 0 30 150 210 330 510 720 810 900 990 1050 1110 1170 1230 1350' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftOverload",alertstate="firing"}[600s]))
        eval_time: 600s
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: RaftDisruptiveRejoin rejoin-2-3.4
    interval: 30s
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd",instance="n1"}', values: '1 1 1 1 1 0 0 0 0 0 0 0 0 0 1 1 1 1' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 0 0 1 1 1 1' }
      - { series: 'etcd_server_has_leader{job="etcd",instance="n3"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 1 1 1 1 1 1' }
      - { series: 'etcd_server_is_leader{job="etcd",instance="n1"}', values: '0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0' }
      - { series: 'etcd_server_is_leader{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 0 1 1 1 1 1' }
      - { series: 'etcd_server_is_leader{job="etcd",instance="n3"}', values: '0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n1"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 1 1 2 2 2 2' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n2"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 1 2 2 2 2 2' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="n3"}', values: '1 1 1 1 1 1 1 1 1 1 1 1 1 2 2 2 2 2' }
    promql_expr_test:
      - expr: max(max_over_time(ALERTS{alertname="RaftDisruptiveRejoin",alertstate="firing"}[540s]))
        eval_time: 540s
        exp_samples: [{ labels: '{}', value: 1 }]
