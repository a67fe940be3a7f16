# Alerts for one node or a cluster. In a cluster, every node reports every partition: `max by` takes the latest position.
groups:
  - name: dibs
    # With the default of a minute, an outage could stay unreported for two.
    interval: 15s
    rules:
      # What a node knows about itself (docs/reference/findings.md). The alert has the finding's labels `kind` and `severity`.
      - alert: DibsNeedsAttention
        expr: dibs_findings{severity!="info"} > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has the finding {{ $labels.kind }}. `dibs status` says what is wrong, and what to do."

      # A node cannot report that it is down or left behind.
      - alert: DibsNodeDown
        expr: up{job="dibs"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not respond."
      - alert: DibsNoNodes
        # Kubernetes lists only the pods that exist. Without any, there is no `up` that could be 0.
        expr: absent(up{job="dibs"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus finds no node of the job `dibs`."
      - alert: DibsNoNodeReady
        expr: max by (job) (dibs_ready) == 0
        for: 20s
        labels:
          severity: critical
        annotations:
          summary: "No node answers claims. The database of the log may be down. `dibs status` names the cause."
      - alert: DibsNodeNotReady
        expr: haproxy_server_status{proxy="repeatable", state="UP"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.server }} gets no requests, because /readyz fails."
      - alert: DibsNodeBehind
        expr: >-
          max by (job, partition) (dibs_log_high_watermark) - on (job, partition) group_right () dibs_decided_offset > 0
          and delta(dibs_decided_offset[1m]) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has stopped reading partition {{ $labels.partition }} of the log."

      # Other processes. A relay inside `dibs serve` has findings instead of the first two.
      - alert: DibsEventRefused
        expr: max by (job) (dibs_relay_blocked) > 0 unless on (job) dibs_findings
        for: 90s
        labels:
          severity: warning
        annotations:
          summary: "An event is rejected, and holds back later events of its user. See `dibs relay refused`."
      - alert: DibsEventsNotTaken
        expr: max by (job) (dibs_relay_failing_seconds) > 900 unless on (job) dibs_findings
        labels:
          severity: warning
        annotations:
          summary: "The database, topic or webhook of the relay has been failing for 15 minutes. Events wait in the outbox."
      - alert: DibsRelayInactive
        # Give the relays of each outbox a job of their own.
        expr: max by (job) (dibs_relay_active) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "No relay of the job {{ $labels.job }} publishes its outbox. Their logs name the cause."
      - alert: DibsConsumerStalled
        # A group that only lags is busy. Console consumers leave their groups behind.
        expr: >-
          dibs_consumer_lag_records{group!~"console-consumer-.*"} > 0
          and changes(dibs_consumer_committed_offset[2m]) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The group {{ $labels.group }} has stopped reading {{ $labels.topic }}. Start its service, or delete the group."
      - alert: DibsTablesDiffer
        expr: dibs_reconcile_differences > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The tables that {{ $labels.instance }} compares differ. `dibs reconcile` lists the rows."
      - alert: DibsReconcileOld
        # For a --watch of more than 30 minutes, allow more time.
        expr: time() - dibs_reconcile_last_success_seconds > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has completed no comparison for an hour. Its log names the cause."

      # Trends over time.
      - alert: DibsIntakeStalled
        expr: dibs_intake_lag_records > 0 and increase(dibs_intake_read_total[2m]) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Records wait in the intake topic of {{ $labels.campaign }}. The campaign is paused, or cannot read the topic."
      - alert: DibsCodesGuessed
        expr: sum by (job, api_key) (increase(dibs_unknown_codes_total[5m])) > 1000
        labels:
          severity: warning
        annotations:
          summary: "The API key {{ $labels.api_key }} looks up many coupon codes that do not exist. Somebody may be guessing."
      - alert: DibsTokensRefused
        # It also finds a wrong key. Everybody can cause it while few customers are signed in.
        expr: >-
          sum by (job, instance) (increase(dibs_jwt_refusals_total{reason!="missing"}[5m]))
          > 100 + 9 * sum by (job, instance) (increase(dibs_jwt_accepted_total[5m]))
        labels:
          severity: warning
        annotations:
          summary: "This node rejects over 90 % of its tokens. The label `reason` of dibs_jwt_refusals_total says why."
      - alert: DibsNoBackup
        expr: dibs_backup_missing == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has never been backed up. Run `dibs backup` every day."
      - alert: DibsErasureOverdue
        expr: max by (job) (dibs_erasure_due_campaigns) > 0
        for: 2d
        labels:
          severity: warning
        annotations:
          summary: "User ids are kept beyond --erase-after-days. The server's log names the cause."
