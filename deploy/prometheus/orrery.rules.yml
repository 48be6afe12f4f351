# Alert rules for Orrery. The runbook is docs/operations/prometheus.md.
# Every rule aggregates over the nodes of a cluster, so that one problem raises one alert.
groups:
  - name: orrery
    rules:
      # The kind, severity and namespace labels come from the condition.
      - alert: OrreryHealthCondition
        expr: max by (cluster, kind, severity, namespace, schedule, workflow) (orrery_health_conditions{kind!="quorum_lost", severity!="info"}) > 0
        for: 1m
        annotations:
          summary: Orrery cluster {{ $labels.cluster }} reports {{ $labels.kind }}{{ with $labels.schedule }} for schedule {{ . }}{{ end }}{{ with $labels.workflow }} in workflow {{ . }}{{ end }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }}.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/health.md#{{ $labels.kind }}

      # All scraped nodes must agree, because a single isolated node also reports quorum_lost.
      - alert: OrreryNoLeader
        expr: min by (cluster) (orrery_health_conditions{kind="quorum_lost"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Orrery cluster {{ $labels.cluster }} has no leader.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orrerynoleader

      - alert: OrreryDown
        expr: max by (cluster) (up{job="orrery"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No node of Orrery cluster {{ $labels.cluster }} can be scraped.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orrerydown

      # Other alerts cover nodes that are really down.
      - alert: OrreryScrapeFailing
        expr: |
          count by (cluster) (up{job="orrery"} == 0)
          and max by (cluster) (up{job="orrery"}) == 1
          unless max by (cluster) (orrery_health_conditions{kind=~"node_down|quorum_lost"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Some nodes of Orrery cluster {{ $labels.cluster }} cannot be scraped.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orreryscrapefailing

      - alert: OrreryMetricsAbsent
        expr: |
          absent(up{job="orrery"})
          or max by (cluster) (up{job="orrery"} == 1 unless on (cluster, instance) orrery_cluster_is_leader)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no Orrery targets, or receives no cluster metrics from them.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orrerymetricsabsent

      # The excluded kinds are only informational.
      - alert: OrreryHealthUnknown
        expr: |
          count by (cluster) (
            min by (cluster, kind) (orrery_health_unchecked{kind!~"queue_paused|type_paused|limit_paused|approvals_pending|jobs_held|jobs_awaiting_lease"}) == 1
            unless on (cluster, kind) orrery_health_conditions > 0
          )
          unless max by (cluster) (orrery_health_conditions{kind=~"node_down|quorum_lost"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Some health checks of Orrery cluster {{ $labels.cluster }} cannot run.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orreryhealthunknown

      - alert: OrreryOverloaded
        expr: max by (cluster) (avg_over_time(orrery_cluster_throttled[5m])) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Orrery cluster {{ $labels.cluster }} rejects new jobs because it is overloaded.
          runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/prometheus.md#orreryoverloaded
