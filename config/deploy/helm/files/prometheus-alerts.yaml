# Copied from config/deploy/prometheus-alerts.yaml by `npm run manifests`.
# These rules expect one scrape job per cluster, with "flotilla" in its name. Each has test cases in test/deploy/.
groups:
  - name: flotilla
    # With the default of a minute, an outage could take over three minutes to page.
    interval: 15s
    rules:
      # The first part needs no metric of a node, so it also fires when every scrape is refused. The second finds nodes
      # that have no target, such as deleted pods. The best view counts, because a node that is cut off sees no other.
      - alert: FlotillaMajorityDown
        expr: >-
          avg by (job) (up{job=~".*flotilla.*"}) <= 0.5
          or max by (job) (
            (1 + sum by (job, instance) (flotilla_peer_connected))
            / (1 + count by (job, instance) (flotilla_peer_connected))
          ) <= 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Only {{ $value | humanizePercentage }} of the nodes of {{ $labels.job }} can be reached.'
          description: Run "flotilla doctor". If the nodes are up, check the token and the CA of the scrape job.
          runbook: docs/operations/recovery.md#a-partition-has-no-leader

      # Service discovery drops the targets of deleted pods and machines, which leaves no "up" to be 0.
      - alert: FlotillaTargetsMissing
        expr: >-
          (group by (job) (max_over_time(up{job=~".*flotilla.*"}[1h])) unless group by (job) (up))
          or on () absent(up{job=~".*flotilla.*"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Prometheus has no targets for {{ or $labels.job "Flotilla" }}.'
          description: Check that the nodes exist, and that the name of their scrape job contains "flotilla".
          runbook: docs/operations/monitoring.md#alerts-and-dashboard

      - alert: FlotillaNodeDown
        expr: up{job=~".*flotilla.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          description: Check the process and its log. Three replicas tolerate one failed node.
          runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready

      # A pending or deleted pod has no target. It stays quiet while FlotillaNodeDown reports as many nodes.
      - alert: FlotillaNodeMissing
        expr: >-
          max by (job, peer) (flotilla_peer_connected) == 0
          unless on (job) count by (job) (up == 0) >= count by (job) (max by (job, peer) (flotilla_peer_connected) == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'No node of {{ $labels.job }} can reach {{ $labels.peer }}.'
          description: Check that its pod or machine exists. If it is gone for good, drain it.
          runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready

      - alert: FlotillaNoFailureTolerated
        expr: >-
          max by (job) (flotilla_node_failures_tolerated) <= 0
          and min by (job) (flotilla_replication_factor_target) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} would not survive the loss of another node.'
          description: Stop no node. Run "flotilla doctor", which names the cause.
          runbook: docs/operations/monitoring.md#fault-tolerance

      - alert: FlotillaStopWaiting
        expr: flotilla_stop_waiting == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is waiting to stop, because a quorum needs it.'
          description: A restart or an update is held up. The log of this node names the one to bring back.
          runbook: docs/operations/upgrade.md#when-a-node-may-stop

      - alert: FlotillaNodeNotReady
        expr: flotilla_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not ready.'
          description: GET /readyz on the node gives the reason.
          runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready

      - alert: FlotillaLinkBroken
        expr: max by (job) (flotilla_links_broken) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Running nodes of {{ $labels.job }} cannot connect to each other.'
          description: Stop no node. Run "flotilla doctor", which names the link and its direction.
          runbook: docs/operations/recovery.md#a-link-is-broken

      # The second part finds partitions without series: all their replicas are down or quarantined, or the nodes have
      # more than metrics.partitionsMax. It is off while a running node, which may lead them, is not scraped.
      - alert: FlotillaPartitionWithoutLeader
        expr: >-
          count by (job) (max by (job, partition) (flotilla_partition_leader_known) == 0)
          or (
            max by (job) (flotilla_partitions) - sum by (job) (flotilla_partitions_led) > 0
            unless count by (job) (flotilla_partitions_led)
              <= max by (job) (sum by (job, instance) (flotilla_peer_connected))
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} partitions have no leader.'
          description: Their keys are unavailable. Bring back a majority of their nodes.
          runbook: docs/operations/recovery.md#a-partition-has-no-leader

      # The best view counts, because a node that is cut off sees all others as down. A single zone causes no alert.
      - alert: FlotillaZoneLossNotTolerated
        expr: >-
          max by (job, lost_zone) (flotilla_zone_loss_tolerated) == 0
          and on (job) count by (job, instance) (flotilla_zone_loss_tolerated) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} would not survive the loss of zone {{ $labels.lost_zone }}.'
          description: Run "flotilla doctor", which names the cause.
          runbook: docs/operations/monitoring.md#fault-tolerance

      - alert: FlotillaNodeUnfitToLead
        expr: max by (job, peer) (max_over_time(flotilla_node_unfit_to_lead[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Leaders are kept off {{ $labels.peer }}, which keeps failing or is slow.'
          description: Run "flotilla doctor", which names the cause.
          runbook: docs/operations/monitoring.md#unfit-nodes

      - alert: FlotillaReplicaQuarantined
        expr: flotilla_replicas{state="in_doubt"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has quarantined a replica.'
          description: The replica is rebuilt from its peers. Check the disk for errors.
          runbook: docs/operations/recovery.md#quarantined-data

      - alert: FlotillaSnapshotFailing
        expr: flotilla_snapshots_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} keeps failing to send {{ $value }} snapshots.'
          description: A replica cannot be rebuilt. Its snapshots fail, or it needs one after another. The log of this node and "flotilla ops" give the reason.
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaScrubOverdue
        expr: flotilla_scrubs_overdue > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} replicas whose scrub is overdue.'
          description: Corruption may go unnoticed. Run "flotilla doctor", which names the cause.
          runbook: docs/operations/recovery.md#a-scrub-is-overdue

      # Nodes keep the history of scrubs in memory, so restarts of all replicas at once would hide the alert above.
      - alert: FlotillaScrubNeverEnds
        expr: >-
          min_over_time(flotilla_scrubs_pending[3d]) > 0
          and last_over_time(flotilla_scrubs_pending[1d] offset 3d) > 0
          and flotilla_scrub_interval_seconds <= 86400
          unless flotilla_scrubs_overdue > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not finished scrubbing for three days.'
          description: The whole cluster restarts before its scrubs end. Raise scrub.bytesPerSecondMax.
          runbook: docs/operations/recovery.md#a-scrub-is-overdue

      # A new metadata leader needs 30 seconds to see that a move has stalled, hence the range.
      - alert: FlotillaChangeWaiting
        expr: max by (job, type, cause) (max_over_time(flotilla_changes_waiting[2m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A cluster change ({{ $labels.type }}) is getting nowhere: {{ $labels.cause }}.'
          description: >-
            {{ if eq $labels.cause "node_down" }}Start the node that is down, or add one.
            {{- else if eq $labels.cause "disk_space" }}Free disk space, or add a node.
            {{- else if eq $labels.cause "no_node" }}Add a node.
            {{- else if eq $labels.cause "no_leader" }}Bring back a majority of the partition's nodes.
            {{- else if eq $labels.cause "no_link" }}Repair the network between the leader and the new replica.
            {{- else if eq $labels.cause "too_slow" }}Raise the move rate, or write less.
            {{- else }}Read the logs of the nodes involved.{{ end }} "flotilla ops" has the details.
          runbook: docs/operations/cluster.md#when-a-change-waits

      - alert: FlotillaDiskLow
        expr: flotilla_disk_free_bytes < flotilla_disk_free_min_bytes + 0.1 * flotilla_disk_size_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has only {{ $value | humanize1024 }}B of free disk space.'
          description: Enlarge the disk or delete keys. "flotilla du" shows the largest folders.
          runbook: docs/operations/recovery.md#free-disk-space

      # The second condition keeps an import or a rebuild on a mostly empty disk from firing it.
      - alert: FlotillaDiskFillingUp
        expr: >-
          predict_linear(flotilla_disk_free_bytes[30m], 4 * 3600) < flotilla_disk_free_min_bytes
          and flotilla_disk_free_bytes < flotilla_disk_free_min_bytes + 0.5 * flotilla_disk_size_bytes
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'At this rate, {{ $labels.instance }} will reject writes for lack of disk space within 4 hours.'
          description: Enlarge the disk or delete keys. "flotilla du" shows the largest folders.
          runbook: docs/operations/recovery.md#free-disk-space

      - alert: FlotillaDiskFull
        expr: increase(flotilla_http_refusals_total{reason="disk_full"}[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} rejects writes because a disk is nearly full.'
          description: GET /readyz names the node. Free disk space or delete keys.
          runbook: docs/operations/recovery.md#free-disk-space

      # Every node reports the whole cluster's count, so increase() would also fire when a new node learns it.
      - alert: FlotillaSplitAbandoned
        expr: >-
          max by (job) (flotilla_splits_abandoned_total{cause="disk"})
          > max by (job) (flotilla_splits_abandoned_total{cause="disk"} offset 30m)
        labels: { severity: warning }
        annotations:
          summary: A split was abandoned because a node was running out of disk space.
          description: The partition keeps serving. Free disk space, then check "flotilla ops".
          runbook: docs/operations/recovery.md#free-disk-space

      - alert: FlotillaOperationsFailing
        expr: >-
          sum by (job) (rate(flotilla_operations_total{outcome=~"unavailable|unknown|error"}[5m]))
          / sum by (job) (rate(flotilla_operations_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of operations fail with a server error.'
          description: flotilla_http_refusals_total gives the error codes. Run "flotilla doctor".
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaOverloaded
        expr: rate(flotilla_http_refusals_total{reason="overloaded"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} rejects requests with status 429.'
          description: Reduce the load, use faster disks or add nodes.
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaSlowDisk
        expr: histogram_quantile(0.99, rate(flotilla_storage_batch_duration_seconds_bucket{database="log"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 fsync time of {{ $labels.instance }} exceeds 250 ms.'
          description: Every write waits for an fsync. Look for other users of the disk.
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaFrequentElections
        expr: sum by (job) (increase(flotilla_elections_won_total[5m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'Leaders have kept changing for 30 minutes.'
          description: Look for packet loss, CPU throttling and restarting nodes.
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaFollowerLagging
        expr: max by (job, peer) (flotilla_partition_follower_lag_entries) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.peer }} lags by {{ $value }} entries.'
          description: Check its disk and network.
          runbook: docs/operations/recovery.md#requests-are-slow-or-fail

      - alert: FlotillaCertificateExpiring
        expr: flotilla_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          description: Renew it. Clients and other nodes refuse an expired certificate.
          runbook: docs/operations/security.md#renew-certificates

      - alert: FlotillaCertificateReloadFailed
        expr: flotilla_tls_reload_failed == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot load its TLS files.'
          description: It still uses the previous ones, but would not start again. Its log gives the reason.
          runbook: docs/operations/security.md#renew-certificates

      - alert: FlotillaTokenExpiring
        expr: max by (job, token_id) (flotilla_auth_token_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Token {{ $labels.token_id }} expires in {{ $value | humanizeDuration }}.'
          description: Find it with "flotilla token ls". Run "flotilla token rotate", or revoke it if it is unused.
          runbook: docs/operations/security.md#rotate-a-token

      # A node forgets the time when it restarts, hence the range. A time in the future is from a wrong clock, and is
      # ignored. A cluster that reports no backup at all counts only once it has been scraped for 26 hours. Remove this
      # rule if you take no backups.
      - alert: FlotillaBackupMissing
        expr: >-
          (
            group by (job) (flotilla_backup_last_success_timestamp_seconds > 0)
            or group by (job) (count_over_time(flotilla_backup_last_success_timestamp_seconds[1w] offset 26h))
          )
          and on (job) last_over_time(flotilla_backup_last_success_timestamp_seconds[26h])
          unless on (job)
            max_over_time((flotilla_backup_last_success_timestamp_seconds <= time() + 300)[26h:1m]) >= time() - 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'No backup has succeeded in the last 26 hours.'
          description: Check the backup job, and the audit log for failed backups.
          runbook: docs/operations/backup.md#schedule-backups

      # It applies once a continuous backup has reported a point, or 10 minutes after its first request. Nodes forget both
      # when they restart, so the alert also keeps itself firing, until a point is stored or the cluster is gone. Remove
      # this rule if you stop the continuous backup for good.
      - alert: FlotillaArchiveStale
        expr: >-
          group by (job) (
            max_over_time(flotilla_backup_newest_point_timestamp_seconds[1d]) > 0
            or max_over_time(flotilla_backup_continuous_requested[1d] offset 10m) > 0
            or last_over_time(ALERTS{alertname="FlotillaArchiveStale"}[1w])
          )
          and on (job) last_over_time(flotilla_backup_newest_point_timestamp_seconds[1d])
          unless on (job)
            max_over_time((flotilla_backup_newest_point_timestamp_seconds <= time() + 300)[15m:15s]) >= time() - 600
        labels: { severity: warning }
        annotations:
          summary: 'The continuous backup has stored no point for 10 minutes.'
          description: Check that the backup process runs, read its log, and check the clocks of the nodes.
          runbook: docs/operations/backup.md#monitor-it

      - alert: FlotillaTransactionStalled
        expr: flotilla_txn_oldest_unresolved_seconds > 30
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A transaction on {{ $labels.instance }} has been unresolved for {{ $value | humanizeDuration }}.'
          description: Its keys may be locked. It resolves once all its partitions are available.
          runbook: docs/operations/recovery.md#a-partition-has-no-leader
