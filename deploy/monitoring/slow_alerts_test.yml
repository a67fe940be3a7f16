# A file has one evaluation interval. Two days in steps of 15 s would take a minute.
rule_files: [alerts.yml]
evaluation_interval: 5m
tests:
  - name: Slow failures raise their alerts.
    interval: 1m
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x3000
      - series: dibs_backup_missing{job="dibs", instance="a"}
        values: 1x3000
      - series: dibs_erasure_due_campaigns{job="dibs", instance="a"}
        values: 1x3000
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 49h
        exp_samples:
          - labels: '{alertname="DibsNoBackup", instance="a"}'
            value: 1
          - labels: '{alertname="DibsErasureOverdue"}'
            value: 1
