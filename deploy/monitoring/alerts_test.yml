# Run with: promtool test rules *_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: A healthy cluster under load raises no alert.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x60
      - series: haproxy_server_status{proxy="repeatable", server="dibs1", state="UP"}
        values: 1x60
      - series: dibs_log_high_watermark{job="dibs", instance="a", partition="0"}
        values: 10+100x60
      - series: dibs_log_high_watermark{job="dibs", instance="b", partition="0"}
        values: 10+100x60
      - series: dibs_decided_offset{job="dibs", instance="a", partition="0"}
        values: 0+100x60
      - series: dibs_decided_offset{job="dibs", instance="b", partition="0"}
        values: 0+100x60
      - series: dibs_ready{job="dibs", instance="a"}
        values: 0x4 1x56
      - series: dibs_jwt_accepted_total{job="dibs", instance="a"}
        values: 0+100x60
      - series: dibs_jwt_refusals_total{job="dibs", instance="a", reason="expired"}
        values: 0+20x60
      - series: dibs_jwt_refusals_total{job="dibs", instance="a", reason="missing"}
        values: 0+5000x60
    promql_expr_test:
      - expr: ALERTS
        eval_time: 14m
        exp_samples: []

  - name: Each failure raises its alert.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="c"}
        values: 0x60
      - series: haproxy_server_status{proxy="repeatable", server="dibs1", state="UP"}
        values: 0x60
      - series: dibs_log_high_watermark{job="dibs", instance="a", partition="0"}
        values: 0+100x60
      - series: dibs_decided_offset{job="dibs", instance="a", partition="0"}
        values: 0+100x60
      - series: dibs_decided_offset{job="dibs", instance="b", partition="0"}
        values: 7x60
      - series: dibs_unknown_codes_total{job="dibs", instance="a", api_key="checkout"}
        values: 0+1000x60
      - series: dibs_relay_blocked{job="dibs", instance="a"}
        values: 1x60
      - series: dibs_relay_failing_seconds{job="dibs", instance="a"}
        values: 0+60x60
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - labels: '{alertname="DibsNodeDown", instance="c"}'
            value: 1
          - labels: '{alertname="DibsNodeNotReady"}'
            value: 1
          - labels: '{alertname="DibsNodeBehind", instance="b"}'
            value: 1
          - labels: '{alertname="DibsEventRefused"}'
            value: 1
          - labels: '{alertname="DibsEventsNotTaken"}'
            value: 1
          - labels: '{alertname="DibsCodesGuessed"}'
            value: 1

  - name: An outage of the database raises an alert within a minute, and one node that starts raises none.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x80
      - series: dibs_ready{job="dibs", instance="a"}
        values: 0x12
      - series: dibs_ready{job="dibs", instance="b"}
        values: 1x8 0x3
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m45s
        exp_samples:
          - labels: '{alertname="DibsNoNodeReady"}'
            value: 1

  - name: An intake topic that is not read raises an alert, and a busy one does not.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x80
      - series: dibs_intake_lag_records{job="dibs", instance="a", campaign="busy"}
        values: 900x60
      - series: dibs_intake_read_total{job="dibs", instance="a", campaign="busy"}
        values: 0+500x60
      - series: dibs_intake_lag_records{job="dibs", instance="a", campaign="stuck"}
        values: 5x60
      - series: dibs_intake_read_total{job="dibs", instance="a", campaign="stuck"}
        values: 70x60
    promql_expr_test:
      - expr: count by (alertname, campaign) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - labels: '{alertname="DibsIntakeStalled", campaign="stuck"}'
            value: 1

  - name: One node rejects 500 of 500 tokens between two scrapes, while the other accepts as many.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x80
      - series: dibs_jwt_accepted_total{job="dibs", instance="a"}
        values: 0x60
      - series: dibs_jwt_refusals_total{job="dibs", instance="a", reason="signature"}
        values: 0x40 500x20
      - series: dibs_jwt_accepted_total{job="dibs", instance="b"}
        values: 0x40 500x20
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - labels: '{alertname="DibsTokensRefused", instance="a"}'
            value: 1

  - name: A finding raises one alert with its severity for as long as it lasts. A single reading and info raise none.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x80
      - series: dibs_findings{job="dibs", instance="a", kind="lost_commits", severity="critical"}
        values: 1x40 0x4
      - series: dibs_findings{job="dibs", instance="a", kind="refused_events", severity="warning"}
        values: 1x40 0x4
      - series: dibs_relay_blocked{job="dibs", instance="a"}
        values: 1x44
      - series: dibs_findings{job="dibs", instance="a", kind="rows_exist", severity="info"}
        values: 1x44
      - series: dibs_findings{job="dibs", instance="a", kind="database", severity="critical"}
        values: 0x38 1 1 0x4
    promql_expr_test:
      - expr: count by (alertname, kind, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="DibsNeedsAttention", kind="lost_commits", severity="critical"}'
            value: 1
          - labels: '{alertname="DibsNeedsAttention", kind="refused_events", severity="warning"}'
            value: 1
      - expr: ALERTS
        eval_time: 10m15s
        exp_samples: []

  - name: The last pod is gone, so its series end.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x20 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 7m
        exp_samples:
          - labels: '{alertname="DibsNoNodes"}'
            value: 1

  - name: Results that do not arrive raise alerts, and a busy service and a standby relay raise none.
    interval: 15s
    input_series:
      - series: up{job="dibs", instance="a"}
        values: 1x80
      - series: dibs_relay_active{job="orders", instance="a"}
        values: 1x39 0x40
      - series: dibs_relay_active{job="orders", instance="b"}
        values: 0x80
      - series: dibs_consumer_lag_records{job="dibs", instance="a", group="payments", topic="payments.commands"}
        values: 900x80
      - series: dibs_consumer_committed_offset{job="dibs", instance="a", group="payments", topic="payments.commands"}
        values: 0+60x40 2400x39
      - series: dibs_reconcile_differences{job="reconcile", instance="a"}
        values: 0x9 2x4 0x25 2x40
      - series: dibs_reconcile_last_success_seconds{job="reconcile", instance="a"}
        values: -3000x80
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="DibsRelayInactive"}'
            value: 1
          - labels: '{alertname="DibsConsumerStalled"}'
            value: 1
          - labels: '{alertname="DibsTablesDiffer"}'
            value: 1
          - labels: '{alertname="DibsReconcileOld"}'
            value: 1
