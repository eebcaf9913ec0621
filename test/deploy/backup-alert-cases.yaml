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
        exp_alerts:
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
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: The continuous backup has stored no point for 10 minutes.
              description: Check that the backup process runs, and read its log.
              runbook: docs/operations/archive.md#monitor-it
