# Alerts of Baton, for rule_files: of Prometheus. One file does for any number of clusters.
# Nothing here has to be changed; `for` is longer than any switch takes.
groups:
  - name: baton
    rules:
      - alert: BatonNoPrimary
        expr: sum by (cluster) (baton_primary) == 0 and on (cluster) baton_build_info{mode="active"}
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Nobody can write to {{ $labels.cluster }}
          description: No node that Prometheus reaches is the primary. `baton explain` on any node says why.

      - alert: BatonTwoPrimaries
        expr: sum by (cluster) (baton_primary) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.cluster }} say that they are the primary"
          description: Two clusters may have the same name, or a node is scraped twice. If not, see the runbook.
          runbook_url: https://github.com/baton-db/baton/blob/main/docs/reference/reasons.md#two-writable

      - alert: BatonCritical
        expr: >-
          max by (cluster, node, reason) (baton_condition{severity="critical"})
          unless on (cluster, node) baton_node_maintenance == 1
        for: 15s
        labels: {severity: critical}
        annotations: &condition
          summary: "{{ $labels.node }} of {{ $labels.cluster }}: {{ $labels.reason }}"
          description: "`baton status` says more."
          runbook_url: https://github.com/baton-db/baton/blob/main/docs/reference/reasons.md#{{ $labels.reason }}

      - alert: BatonWarning
        expr: >-
          max by (cluster, node, reason) (baton_condition{severity="warning"})
          unless on (cluster, node) baton_node_maintenance == 1
        for: 2m
        labels: {severity: warning}
        annotations: *condition

      - alert: BatonStoreSilent
        expr: (baton_store_silent == 1) * on (job, instance) group_left (node) baton_build_info
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} of {{ $labels.cluster }} has lost the store"
          description: If all nodes say so, a majority of the store's members is down. If not, this one is cut off.
          runbook_url: https://github.com/baton-db/baton/blob/main/docs/reference/reasons.md#store-silent

      - alert: BatonAgentSilent
        expr: >-
          min by (cluster, node) (baton_node_agent_age_seconds) > 30
          unless on (cluster, node) baton_node_maintenance == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: The agent of {{ $labels.node }} of {{ $labels.cluster }} is not to be heard of
          description: Its host is down or cut off, or the agent does not run (`systemctl status baton`).

      - alert: BatonUnwatched
        expr: group by (cluster) (last_over_time(baton_build_info[1d])) unless on (cluster) baton_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no agent of {{ $labels.cluster }}
          description: All are down, or the way to their http.listen is. This ends by itself a day after a cluster is gone.

      - alert: BatonReplicaBehind
        expr: (baton_replica_lag_seconds > 60) * on (job, instance) group_left (node) baton_build_info
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} of {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind the primary"
          description: A failover to it would have to wait until it has applied what it received.

      - alert: BatonPaused
        expr: max by (cluster) (baton_cluster_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Nobody takes over if the primary of {{ $labels.cluster }} dies
          description: Automatic failover has been paused for an hour. `baton resume` ends that.

      # Only if every node says so: a node that is cut off says not-possible alone. A pause has its own alert.
      - alert: BatonFailoverNotPossible
        expr: >-
          min by (cluster) (baton_failover_readiness{state="not-possible"}) == 1
          unless on (cluster) baton_failover_readiness_reason{reason=~"paused|no-primary"}
          and on (cluster) baton_build_info{mode="active"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No failover is possible in {{ $labels.cluster }}
          description: No node would take over if the primary's host failed now. `baton status` says why.
          runbook_url: https://github.com/baton-db/baton/blob/main/docs/readiness.md#reasons

      # Asynchronous replication is a choice in the configuration, so it raises no alert.
      - alert: BatonFailoverAtRisk
        expr: >-
          max by (cluster, reason) (baton_failover_readiness_reason{reason!="asynchronous"}
          and on (job, instance) baton_failover_readiness{state="at-risk"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A failover in {{ $labels.cluster }} is at risk: {{ $labels.reason }}"
          description: "`baton status` says more."
          runbook_url: https://github.com/baton-db/baton/blob/main/docs/reference/reasons.md#{{ $labels.reason }}
