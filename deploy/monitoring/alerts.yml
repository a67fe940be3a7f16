# Alerts for one node or a cluster. In a cluster, every node reports every partition: `max by` takes the latest position.
# `dibs_findings` counts the lines of `dibs status`. Some kinds are read once a minute, so 90 s span two readings.
groups:
  - name: dibs
    # With the default of a minute, an outage could stay unreported for two.
    interval: 15s
    rules:
      # Every kind without a rule of its own, apart from those that a shop may accept: warnings of checks, and counts of its table.
      - alert: DibsNeedsAttention
        expr: >-
          max by (job, kind, severity) (dibs_findings{
          kind!~"certificate|check_warning|clock|dead_letters|disk|draw|intake|login|not_ready|old_backup",
          kind!~"overdue_sagas|refused_coupons|refused_events|restore|saga_timeouts|standby|stuck_sagas|table_rows|task|unpaid_coupons"}) > 0
        for: 90s
        annotations:
          summary: "`dibs status` reports a finding of the kind {{ $labels.kind }}, and names its cause."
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
      - alert: DibsTaskFailing
        # The state behind kind="task", in more detail.
        expr: dibs_task_failing == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The background task {{ $labels.task }} of {{ $labels.instance }} is failing. `dibs status` names the cause."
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
      - alert: DibsCannotWrite
        expr: increase(dibs_log_failed_commits_total[1m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write to the log. Its own log names the cause, such as a full disk."
      - alert: DibsLedgerBehind
        expr: min by (job, partition) (dibs_issuing_stalled) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No coupons of partition {{ $labels.partition }} reach the ledger. Users still get their responses."
      - alert: DibsRowLeftOut
        expr: max by (job) (dibs_findings{kind="dead_letters"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "Records could not be processed. `dibs status` names their topics."
      - alert: DibsIntakeFailing
        expr: max by (job, campaign) (dibs_intake_failing) == 1 or on (job) max by (job) (dibs_findings{kind="intake"}) > 0
        for: 90s
        labels:
          severity: critical
        annotations:
          summary: "The intake topic of {{ or $labels.campaign `a campaign` }} fails its check. See `dibs status`."
      - alert: DibsIntakeStalled
        expr: dibs_intake_lag_records > 0 and increase(dibs_intake_read_total[2m]) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Records wait in the intake topic of {{ $labels.campaign }}. The campaign is paused, or cannot read the topic."
      - alert: DibsEventRefused
        expr: max by (job) (dibs_relay_blocked) > 0 or on (job) max by (job) (dibs_findings{kind="refused_events"}) > 0
        for: 90s
        labels:
          severity: warning
        annotations:
          summary: "An event is rejected, and holds back later events of its user. See `dibs relay refused`."
      - alert: DibsEventsNotTaken
        expr: max by (job) (dibs_relay_failing_seconds) > 900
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
      - alert: DibsCodesGuessed
        expr: sum by (job, api_key) (increase(dibs_unknown_codes_total[5m])) > 1000
        labels:
          severity: warning
        annotations:
          summary: "The API key {{ $labels.api_key }} looks up many coupon codes that do not exist. Somebody may be guessing."
      - alert: DibsDrawOverdue
        # The state behind kind="draw", in more detail.
        expr: max by (job) (dibs_draw_overdue_seconds) > 120
        labels:
          severity: critical
        annotations:
          summary: "Customers wait for a draw whose seed was published over 2 minutes ago. The console lists it under \"To decide\"."
      - alert: DibsCouponsRefused
        expr: max by (job) (dibs_findings{kind="refused_coupons"}) > 0
        for: 90s
        labels:
          severity: critical
        annotations:
          summary: "The database rejects coupons. They wait until the cause is gone. `GET /v1/ledger` names it."
      - alert: DibsBackupOld
        expr: max by (job) (dibs_findings{kind="old_backup"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "The last successful backup is older than 26 hours. Run `dibs backup` by hand, and read its message."
      - alert: DibsStandbyBehind
        expr: dibs_findings{kind="standby"} > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The standby of {{ $labels.instance }} has stopped following. Start `dibs backup --follow` again, or delete .last-followed in the data directory."
      - alert: DibsWaitsAfterRestore
        expr: max by (job) (dibs_findings{kind="restore"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Campaigns are paused since a restore. See `dibs take-over show`."
      - alert: DibsClockWrong
        expr: dibs_findings{kind="clock"} > 0
        labels:
          severity: critical
        annotations:
          summary: "The clock of {{ $labels.instance }} has jumped. Its own log says what to do."
      - alert: DibsFenced
        expr: min by (job, partition) (dibs_issuer_fenced) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Another process writes partition {{ $labels.partition }} to this ledger."
      - alert: DibsSagaNeedsAttention
        # The state behind kind="stuck_sagas", in more detail.
        expr: sum by (job, saga, step) (dibs_sagas{state="needs_attention"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The step {{ $labels.step }} was not undone, or its outcome is unknown. See `dibs saga list --state needs_attention`."
      - alert: DibsSagaStepsTimeOut
        # The state behind kind="saga_timeouts", in more detail. It must fire before the retries are used up.
        expr: sum by (job, topic) (dibs_saga_queue_timed_out) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The service that reads {{ $labels.topic }} does not reply. `dibs saga pause {{ $labels.topic }}` saves the retries."
      - alert: DibsSagasOverdue
        # The state behind kind="overdue_sagas", in more detail.
        expr: sum by (job, saga) (dibs_sagas_overdue) > 0
        for: 5m
        labels:
          severity: info
        annotations:
          summary: "Sagas of {{ $labels.saga }} take longer than expected. See `dibs saga list --saga {{ $labels.saga }}`."
      - alert: DibsNotReady
        expr: dibs_findings{kind="not_ready"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} answers no claims. Its /readyz names the cause."
      - alert: DibsNoNodeReady
        expr: max by (job) (dibs_ready) == 0
        for: 20s
        labels:
          severity: critical
        annotations:
          summary: "No node answers claims. The database of the log may be down. `dibs status` names the cause."
      - alert: DibsLogDamaged
        expr: dibs_log_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: "The log of {{ $labels.instance }} is damaged. Restore its data directory from a backup."
      - alert: DibsLogBroken
        expr: dibs_log_broken == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} takes no more records, because a sync has failed. Check the disk, then restart."
      - alert: DibsDiskLow
        expr: dibs_findings{kind="disk"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has less than 1 GiB free. A full disk stops all wins."
      - alert: DibsNoBackup
        expr: dibs_backup_missing == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has never been backed up. Run `dibs backup` every day."
      - alert: DibsCertificateExpires
        expr: dibs_findings{kind="certificate"} > 0
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within a week, or has ended. Replace the files of --tls-cert and --tls-key."
      - alert: DibsLoginsRefused
        expr: dibs_findings{kind="login"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} rejects customers who are signed in. `dibs status` names the cause."
      # It also finds a wrong key. Everybody can cause it while few customers are signed in.
      - alert: DibsTokensRefused
        expr: >-
          sum by (job, instance) (increase(dibs_jwt_refusals_total{reason!="missing"}[5m]))
          > 100 + 9 * sum by (job, instance) (increase(dibs_jwt_accepted_total[5m]))
        labels:
          severity: warning
        annotations:
          summary: "This node rejects over 90 % of its tokens. The label `reason` of dibs_jwt_refusals_total says why."
      - alert: DibsKeysNotFetched
        expr: >-
          increase(dibs_jwt_key_fetches_total{result="failed"}[5m]) > 0
          unless ignoring (result) increase(dibs_jwt_key_fetches_total{result="done"}[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot fetch the keys of the identity provider. It will reject tokens of new keys."
      - alert: DibsErasureOverdue
        expr: max by (job) (dibs_erasure_due_campaigns) > 0
        for: 2d
        labels:
          severity: warning
        annotations:
          summary: "User ids are kept beyond --erase-after-days. The server's log names the cause."
