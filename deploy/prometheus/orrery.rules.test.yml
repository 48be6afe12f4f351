# Run with: promtool test rules orrery.rules.test.yml
# Each case lists all firing alerts, so a second alert for the same problem fails the test.
rule_files: [orrery.rules.yml]
tests:
  - name: three nodes report one condition, which then clears
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="schedule_failing", severity="warning", namespace="billing"}', values: 1+0x14 stale}
      - {series: 'orrery_health_conditions{cluster="a", instance="n2", kind="schedule_failing", severity="warning", namespace="billing"}', values: 1+0x14 stale}
      - {series: 'orrery_health_conditions{cluster="a", instance="n3", kind="schedule_failing", severity="warning", namespace="billing"}', values: 1+0x14 stale}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="queue_paused", severity="info", namespace="billing"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 0m
        exp_samples: []
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OrreryHealthCondition", cluster="a", kind="schedule_failing", namespace="billing", severity="warning"}', value: 1}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
    alert_rule_test:
      - alertname: OrreryHealthCondition
        eval_time: 5m
        exp_alerts:
          - exp_labels: {cluster: a, kind: schedule_failing, namespace: billing, severity: warning}
            exp_annotations:
              summary: Orrery cluster a reports schedule_failing in namespace billing.
              runbook_url: https://github.com/orrery-io/orrery/blob/main/docs/operations/health.md#schedule_failing

  - name: a failing schedule hides no other
    interval: 1m
    input_series:
      - {series: 'orrery_health_conditions{cluster="a", kind="schedule_failing", severity="warning", schedule="thumbnails"}', values: 1+0x30}
      - {series: 'orrery_health_conditions{cluster="a", kind="schedule_failing", severity="warning", schedule="backup"}', values: _x20 1+0x10}
    promql_expr_test:
      - expr: sum by (schedule) (ALERTS{alertname="OrreryHealthCondition", alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{schedule="thumbnails"}', value: 1}
          - {labels: '{schedule="backup"}', value: 1}

  - name: each cluster has its own alerts
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="disk_low", severity="critical"}', values: 1+0x30}
      - {series: 'orrery_health_conditions{cluster="b", instance="n1", kind="disk_low", severity="critical"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryHealthCondition", cluster="a", kind="disk_low", severity="critical"}', value: 1}
          - {labels: '{alertname="OrreryHealthCondition", cluster="b", kind="disk_low", severity="critical"}', value: 1}

  - name: one node is down
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n3", job="orrery"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n2"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="node_down", severity="warning"}', values: 1+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n2", kind="node_down", severity="warning"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="disk_low"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n2", kind="disk_low"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryHealthCondition", cluster="a", kind="node_down", severity="warning"}', value: 1}

  - name: one node is isolated
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n3", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n2"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n3"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="quorum_lost", severity="critical"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n2", kind="quorum_lost", severity="critical"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n3", kind="quorum_lost", severity="critical"}', values: 1+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="node_down", severity="warning"}', values: 1+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n2", kind="node_down", severity="warning"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryHealthCondition", cluster="a", kind="node_down", severity="warning"}', value: 1}

  - name: two nodes are down
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 0+0x30}
      - {series: 'up{cluster="a", instance="n3", job="orrery"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="quorum_lost", severity="critical"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="no_agent"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryNoLeader", cluster="a", severity="critical"}', value: 1}

  - name: all nodes are down
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 0+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 0+0x30}
      - {series: 'up{cluster="a", instance="n3", job="orrery"}', values: 0+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryDown", cluster="a", severity="critical"}', value: 1}

  - name: healthy nodes cannot be scraped
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 0+0x30}
      - {series: 'up{cluster="a", instance="n3", job="orrery"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_health_conditions{cluster="a", instance="n1", kind="quorum_lost", severity="critical"}', values: 0+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryScrapeFailing", cluster="a", severity="warning"}', value: 1}

  - name: there are no targets
    interval: 1m
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryMetricsAbsent", job="orrery", severity="critical"}', value: 1}

  - name: the token is limited to a namespace
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryMetricsAbsent", cluster="a", severity="critical"}', value: 1}

  - name: no node can run two checks
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n2"}', values: 0+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="no_agent"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n2", kind="no_agent"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="dead_letters"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n2", kind="dead_letters"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OrreryHealthUnknown", cluster="a", severity="warning"}', value: 1}

  - name: another node can run the check
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n2"}', values: 0+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="no_agent"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n2", kind="no_agent"}', values: 0+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n1", kind="queue_paused"}', values: 1+0x30}
      - {series: 'orrery_health_unchecked{cluster="a", instance="n2", kind="queue_paused"}', values: 1+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: the leader rejects jobs for a while
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="n1", job="orrery"}', values: 1+0x30}
      - {series: 'up{cluster="a", instance="n2", job="orrery"}', values: 1+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n1"}', values: 0+0x30}
      - {series: 'orrery_cluster_is_leader{cluster="a", instance="n2"}', values: 0+0x30}
      - {series: 'orrery_cluster_throttled{cluster="a", instance="n1"}', values: 1+0x14 0+0x15}
      - {series: 'orrery_cluster_throttled{cluster="a", instance="n2"}', values: 0+0x30}
    promql_expr_test:
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OrreryOverloaded", cluster="a", severity="warning"}', value: 1}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []

  - name: the dashboard shows a type's first failure
    interval: 1m
    input_series:
      - {series: 'up{job="orrery", instance="a"}', values: 1x30}
      - {series: 'orrery_scheduler_type_failures_total{job="orrery", instance="a", cluster="c", type="backup"}', values: _x10 3x20}
    promql_expr_test:
      - expr: 'topk(10, sum by (type) (((orrery_scheduler_type_failures_total{job="orrery", cluster="c"} unless last_over_time(orrery_scheduler_type_failures_total{job="orrery", cluster="c"}[1h] offset 5m)) and on (job, instance) (up offset 5m == 1)) / 300 or rate(orrery_scheduler_type_failures_total{job="orrery", cluster="c"}[5m])))'
        eval_time: 12m
        exp_samples: [{labels: '{type="backup"}', value: 0.01}]
