# For `promtool test rules`. The test replaces each QUERY_ name with that query of the dashboard's fleet table.
tests:
  - interval: 1m
    input_series:
      # shop is in order. Its agent s2 still reports the previous epoch.
      - {series: 'baton_build_info{cluster="shop", instance="s1", mode="active"}', values: 1x20}
      - {series: 'baton_primary{cluster="shop", instance="s1"}', values: 1x20}
      - {series: 'baton_primary{cluster="shop", instance="s2"}', values: 0x20}
      - {series: 'baton_cluster_primary{cluster="shop", instance="s1", primary="db1"}', values: 1x20}
      - {series: 'baton_cluster_primary{cluster="shop", instance="s2", primary="db2"}', values: 1x20}
      - {series: 'baton_cluster_epoch{cluster="shop", instance="s1"}', values: 8x20}
      - {series: 'baton_cluster_epoch{cluster="shop", instance="s2"}', values: 7x20}
      - {series: 'baton_failover_readiness{cluster="shop", instance="s1", state="at-risk"}', values: 0x20}
      - {series: 'baton_failover_readiness{cluster="shop", instance="s1", state="not-possible"}', values: 0x20}
      - {series: 'baton_cluster_nodes_online{cluster="shop", instance="s1"}', values: 3x20}
      - {series: 'baton_replica_lag_seconds{cluster="shop", instance="s2"}', values: 4x20}
      - {series: 'baton_last_switch_timestamp_seconds{cluster="shop", instance="s1", kind="failover"}', values: 200x20}
      # bank has a primary, but could not fail over.
      - {series: 'baton_build_info{cluster="bank", instance="b1", mode="active"}', values: 1x20}
      - {series: 'baton_primary{cluster="bank", instance="b1"}', values: 1x20}
      - {series: 'baton_failover_readiness{cluster="bank", instance="b1", state="at-risk"}', values: 0x20}
      - {series: 'baton_failover_readiness{cluster="bank", instance="b1", state="not-possible"}', values: 1x20}
      - {series: 'baton_last_switch_timestamp_seconds{cluster="bank", instance="b1", kind="bootstrap"}', values: 100x20}
      # depot is paused and has no primary.
      - {series: 'baton_build_info{cluster="depot", instance="d1", mode="active"}', values: 1x20}
      - {series: 'baton_primary{cluster="depot", instance="d1"}', values: 0x20}
      - {series: 'baton_cluster_paused{cluster="depot", instance="d1"}', values: 1x20}
      # Prometheus loses the agents of mail after two minutes.
      - {series: 'baton_build_info{cluster="mail", instance="m1", mode="active"}', values: 1x2}
    promql_expr_test:
      - expr: QUERY_A
        eval_time: 20m
        exp_samples:
          - {labels: '{cluster="shop"}', value: 0}
          - {labels: '{cluster="bank"}', value: 1}
          - {labels: '{cluster="mail"}', value: 2}
          - {labels: '{cluster="depot"}', value: 3}
      - {expr: QUERY_B, eval_time: 20m, exp_samples: [{labels: '{cluster="shop", primary="db1"}', value: 8}]}
      - {expr: QUERY_C, eval_time: 20m, exp_samples: [{labels: '{cluster="shop"}', value: 0}, {labels: '{cluster="bank"}', value: 2}]}
      - {expr: QUERY_D, eval_time: 20m, exp_samples: [{labels: '{cluster="shop"}', value: 3}]}
      - {expr: QUERY_E, eval_time: 20m, exp_samples: [{labels: '{cluster="shop"}', value: 4}]}
      - {expr: QUERY_F, eval_time: 20m, exp_samples: [{labels: '{cluster="shop"}', value: 1000}]}
