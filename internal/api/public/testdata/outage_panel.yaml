# For `promtool test rules`. The test replaces QUERY_A with the query of the panel "Last outage".
tests:
  - interval: 1m
    input_series:
      # One minute each: a new cluster, an exact outage, a range, a lower bound, and an agent that exports no bounds.
      - {series: 'baton_last_switch_duration_seconds{cluster="shop", kind="bootstrap"}', values: 7 stale}
      - {series: 'baton_last_switch_bound_seconds{cluster="shop", kind="bootstrap", bound="lower"}', values: 7 stale}
      - {series: 'baton_last_switch_duration_seconds{cluster="shop", kind="failover"}', values: _ 2 26 3 4}
      - {series: 'baton_last_switch_bound_seconds{cluster="shop", kind="failover", bound="lower"}', values: _ 2 20 3 stale}
      - {series: 'baton_last_switch_bound_seconds{cluster="shop", kind="failover", bound="upper"}', values: _ 2 26 stale}
    promql_expr_test:
      - {expr: QUERY_A, eval_time: 0m, exp_samples: []}
      - {expr: QUERY_A, eval_time: 1m, exp_samples: [{labels: '{kind="failover"}', value: 2}]}
      - expr: QUERY_A
        eval_time: 2m
        exp_samples: [{labels: '{kind="failover", bound="lower"}', value: 20}, {labels: '{kind="failover", bound="upper"}', value: 26}]
      - {expr: QUERY_A, eval_time: 3m, exp_samples: [{labels: '{kind="failover", bound="lower"}', value: 3}]}
      - {expr: QUERY_A, eval_time: 4m, exp_samples: [{labels: '{kind="failover"}', value: 4}]}
