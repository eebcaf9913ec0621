# These cases span days, so they are evaluated less often than those in alert-cases.yaml.
rule_files: [../../config/deploy/prometheus-alerts.yaml]
evaluation_interval: 5m
tests:
  - name: a cluster is created at 27 h and takes no backup
    interval: 5m
    input_series:
      - { series: 'flotilla_backup_last_success_timestamp_seconds{job="flotilla",instance="n1"}', values: _x324 0x340 }
    alert_rule_test:
      - { alertname: FlotillaBackupMissing, eval_time: 29h, exp_alerts: [] }
      - { alertname: FlotillaBackupMissing, eval_time: 52h50m, exp_alerts: [] }
      - alertname: FlotillaBackupMissing
        eval_time: 53h15m
        exp_alerts: &missing
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: No backup has succeeded in the last 26 hours.
              description: Check the backup job, and the audit log for failed backups.
              runbook: docs/operations/backup.md#schedule-backups

  - name: a backup succeeds at 10 h, and then the node restarts
    interval: 5m
    input_series:
      - {
          series: 'flotilla_backup_last_success_timestamp_seconds{job="flotilla",instance="n1"}',
          values: 0x119 36000x11 0x340,
        }
    alert_rule_test:
      - { alertname: FlotillaBackupMissing, eval_time: 35h, exp_alerts: [] }
      - alertname: FlotillaBackupMissing
        eval_time: 37h30m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: No backup has succeeded in the last 26 hours.
              description: Check the backup job, and the audit log for failed backups.
              runbook: docs/operations/backup.md#schedule-backups

  - name: scraping starts long after the last backup
    interval: 5m
    input_series:
      - { series: 'flotilla_backup_last_success_timestamp_seconds{job="flotilla",instance="n1"}', values: _x324 60x6 }
    alert_rule_test:
      - alertname: FlotillaBackupMissing
        eval_time: 27h15m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: No backup has succeeded in the last 26 hours.
              description: Check the backup job, and the audit log for failed backups.
              runbook: docs/operations/backup.md#schedule-backups

  - name: a continuous backup stops at 1 h, and then the node restarts
    interval: 5m
    input_series:
      - {
          series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n1"}',
          values: 0x3 1200+300x8 0x24,
        }
    alert_rule_test:
      - { alertname: FlotillaArchiveStale, eval_time: 15m, exp_alerts: [] }
      - { alertname: FlotillaArchiveStale, eval_time: 1h10m, exp_alerts: [] }
      - alertname: FlotillaArchiveStale
        eval_time: 1h15m
        exp_alerts: &stale
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: The continuous backup has stored no point for 10 minutes.
              description: Check that the backup process runs, read its log, and check the clocks of the nodes.
              runbook: docs/operations/backup.md#monitor-it

  - name: a continuous backup starts at 1 h, and stores its first point at 2 h
    interval: 5m
    input_series:
      - series: 'flotilla_backup_continuous_requested{job="flotilla",instance="n1"}'
        values: 0x11 1x24
      - series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n1"}'
        values: 0x23 7200+300x12
    alert_rule_test:
      - { alertname: FlotillaArchiveStale, eval_time: 1h5m, exp_alerts: [] }
      - { alertname: FlotillaArchiveStale, eval_time: 1h10m, exp_alerts: *stale }
      - { alertname: FlotillaArchiveStale, eval_time: 1h55m, exp_alerts: *stale }
      - { alertname: FlotillaArchiveStale, eval_time: 2h, exp_alerts: [] }
      - { alertname: FlotillaArchiveStale, eval_time: 3h, exp_alerts: [] }

  - name: a continuous backup stays dead for days after the node restarts, and resumes at 50 h
    interval: 5m
    input_series:
      - series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n1"}'
        values: 0+300x11 0x587 180000+300x2
    alert_rule_test:
      - { alertname: FlotillaArchiveStale, eval_time: 49h55m, exp_alerts: *stale }
      - { alertname: FlotillaArchiveStale, eval_time: 50h, exp_alerts: [] }

  - name: a clock is a year ahead for one point, and the continuous backup stops at 1 h
    interval: 5m
    input_series:
      - series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n1"}'
        values: 0+300x3 31536000x20
      - series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n2"}'
        values: 0+300x12 3600x12
    alert_rule_test:
      - { alertname: FlotillaArchiveStale, eval_time: 1h10m, exp_alerts: [] }
      - { alertname: FlotillaArchiveStale, eval_time: 1h15m, exp_alerts: *stale }

  - name: the only point has a time a year ahead
    interval: 5m
    input_series:
      - series: 'flotilla_backup_newest_point_timestamp_seconds{job="flotilla",instance="n1"}'
        values: 31536000x6
    alert_rule_test:
      - { alertname: FlotillaArchiveStale, eval_time: 15m, exp_alerts: *stale }

  - name: a clock is a year ahead for the last backup
    interval: 5m
    input_series:
      - series: 'flotilla_backup_last_success_timestamp_seconds{job="flotilla",instance="n1"}'
        values: 0 31536000x316
    alert_rule_test:
      - { alertname: FlotillaBackupMissing, eval_time: 26h15m, exp_alerts: *missing }
