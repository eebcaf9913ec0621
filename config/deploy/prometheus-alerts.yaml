# These rules expect one scrape job per cluster, with "flotilla" in its name.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaNodeDown
        expr: up{job=~".*flotilla.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Prometheus cannot reach {{ $labels.instance }}.'
          description: Check the process and its log. Three replicas tolerate one failed node.

      - alert: FlotillaNodeNotReady
        expr: flotilla_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not ready.'
          description: GET /readyz on the node gives the reason.

      - alert: FlotillaPartitionWithoutLeader
        expr: count by (job) (max by (job, partition) (flotilla_partition_leader_known) == 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} partitions have no leader.'
          description: Their keys are unavailable. Bring back a majority of their nodes.

      - alert: FlotillaReplicaQuarantined
        expr: flotilla_replicas{state="in_doubt"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has quarantined a replica.'
          description: The replica is rebuilt from its peers. Check the disk for errors.

      - alert: FlotillaSnapshotFailing
        expr: flotilla_snapshots_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} keeps failing to send {{ $value }} snapshots.'
          description: A replica cannot be rebuilt. The log of this node and "flotilla ops" give the reason.

      - alert: FlotillaDiskFull
        expr: increase(flotilla_http_refusals_total{reason="disk_full"}[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} rejects writes because a disk is nearly full.'
          description: GET /readyz names the node. Free disk space or delete keys.

      - alert: FlotillaOverloaded
        expr: rate(flotilla_http_refusals_total{reason="overloaded"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} rejects requests with status 429.'
          description: Reduce the load, use faster disks or add nodes.

      - alert: FlotillaSlowDisk
        expr: histogram_quantile(0.99, rate(flotilla_storage_batch_duration_seconds_bucket{database="log"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 fsync time of {{ $labels.instance }} exceeds 250 ms.'
          description: Every write waits for an fsync. Look for other users of the disk.

      - alert: FlotillaFrequentElections
        expr: sum by (job) (increase(flotilla_elections_won_total[5m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'Leaders have kept changing for 30 minutes.'
          description: Look for packet loss, CPU throttling and restarting nodes.

      - alert: FlotillaFollowerLagging
        expr: max by (job, peer) (flotilla_partition_follower_lag_entries) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.peer }} lags by {{ $value }} entries.'
          description: Check its disk and network.

      - alert: FlotillaCertificateExpiring
        expr: flotilla_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          description: Renew it. Clients and other nodes refuse an expired certificate.

      - alert: FlotillaCertificateReloadFailed
        expr: flotilla_tls_reload_failed == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot load its TLS files.'
          description: It still uses the previous ones, but would not start again. Its log gives the reason.

      # A node forgets the time when it restarts, hence the range. Remove this rule if you take no backups.
      - alert: FlotillaBackupMissing
        expr: time() - max by (job) (max_over_time(flotilla_backup_last_success_timestamp_seconds[26h])) > 26 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'No backup has succeeded in the last 26 hours.'
          description: Check the backup job, and the audit log for failed backups.

      - alert: FlotillaTransactionStalled
        expr: flotilla_txn_oldest_unresolved_seconds > 30
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A transaction on {{ $labels.instance }} has been unresolved for {{ $value | humanizeDuration }}.'
          description: Its keys may be locked. It resolves once all its partitions are available.
