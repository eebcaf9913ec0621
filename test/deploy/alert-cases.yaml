# Run with: promtool test rules test/deploy/alert-cases.yaml
# Every alert needs a check that expects it and one that does not. Samples are a minute apart unless stated.
rule_files: [../../config/deploy/prometheus-alerts.yaml]
tests:
  - name: two of three nodes fail
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1x9 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 1 1 0x7 }
      - { series: 'up{job="flotilla",instance="n3"}', values: 1 1 0x7 }
    alert_rule_test:
      - { alertname: FlotillaMajorityDown, eval_time: 2m, exp_alerts: [] }
      - alertname: FlotillaMajorityDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Only 33.33% of the nodes of flotilla can be reached.
              description: Run "flotilla doctor". If the nodes are up, check the token and the CA of the scrape job.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: all nodes are down or refuse the scrape
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 0x5 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 0x5 }
      - { series: 'up{job="flotilla",instance="n3"}', values: 0x5 }
    alert_rule_test:
      - alertname: FlotillaMajorityDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Only 0% of the nodes of flotilla can be reached.
              description: Run "flotilla doctor". If the nodes are up, check the token and the CA of the scrape job.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: one node is down, and so is another job
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1x9 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 1x9 }
      - { series: 'up{job="flotilla",instance="n3"}', values: 0x9 }
      - { series: 'up{job="other",instance="x"}', values: 0x9 }
    alert_rule_test:
      - { alertname: FlotillaMajorityDown, eval_time: 9m, exp_alerts: [] }

  - name: the targets of one of two clusters vanish
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1 1 stale }
      - { series: 'up{job="flotilla-b",instance="x"}', values: 1x9 }
    alert_rule_test:
      - { alertname: FlotillaTargetsMissing, eval_time: 1m, exp_alerts: [] }
      - alertname: FlotillaTargetsMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Prometheus has no targets for flotilla.
              description: Check that the nodes exist, and that the name of their scrape job contains "flotilla".
              runbook: docs/operations/monitoring.md#alerts-and-dashboard

  - name: no job has "flotilla" in its name
    interval: 1m
    input_series:
      - { series: 'up{job="other",instance="x"}', values: 1x9 }
    alert_rule_test:
      - alertname: FlotillaTargetsMissing
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Prometheus has no targets for Flotilla.
              description: Check that the nodes exist, and that the name of their scrape job contains "flotilla".
              runbook: docs/operations/monitoring.md#alerts-and-dashboard

  - name: one node is down
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 0x9 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 1x9 }
    alert_rule_test:
      - { alertname: FlotillaNodeDown, eval_time: 1m, exp_alerts: [] }
      - alertname: FlotillaNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: Prometheus cannot scrape n1.
              description: Check the process and its log. Three replicas tolerate one failed node.
              runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready

  - name: a pod is pending and has no target, and another waits to stop
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1x15 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n2"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n3"}', values: 0x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n2",peer="n1"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n2",peer="n3"}', values: 0x15 }
      - { series: 'flotilla_node_failures_tolerated{job="flotilla",instance="n1"}', values: 0x15 }
      - { series: 'flotilla_replication_factor_target{job="flotilla",instance="n1"}', values: 3x15 }
      - { series: 'flotilla_stop_waiting{job="flotilla",instance="n1"}', values: 0x15 }
      - { series: 'flotilla_stop_waiting{job="flotilla",instance="n2"}', values: 1x15 }
    alert_rule_test:
      - { alertname: FlotillaMajorityDown, eval_time: 9m, exp_alerts: [] }
      - { alertname: FlotillaNodeMissing, eval_time: 1m, exp_alerts: [] }
      - { alertname: FlotillaNoFailureTolerated, eval_time: 9m, exp_alerts: [] }
      - { alertname: FlotillaStopWaiting, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaNodeMissing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, peer: n3 }
            exp_annotations:
              summary: No node of flotilla can reach n3.
              description: Check that its pod or machine exists. If it is gone for good, drain it.
              runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready
      - alertname: FlotillaNoFailureTolerated
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: flotilla would not survive the loss of another node.
              description: Stop no node. Run "flotilla doctor", which names the cause.
              runbook: docs/operations/monitoring.md#fault-tolerance
      - alertname: FlotillaStopWaiting
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n2 }
            exp_annotations:
              summary: n2 is waiting to stop, because a quorum needs it.
              description: A restart or an update is held up. The log of this node names the one to bring back.
              runbook: docs/operations/upgrade.md#when-a-node-may-stop

  - name: two of three pods have no target
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n2"}', values: 0x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n3"}', values: 0x15 }
    alert_rule_test:
      - alertname: FlotillaMajorityDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: Only 33.33% of the nodes of flotilla can be reached.
              description: Run "flotilla doctor". If the nodes are up, check the token and the CA of the scrape job.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: a node that is down still has a target
    interval: 1m
    input_series:
      - { series: 'up{job="flotilla",instance="n1"}', values: 1x15 }
      - { series: 'up{job="flotilla",instance="n2"}', values: 1x15 }
      - { series: 'up{job="flotilla",instance="n3"}', values: 0x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n2"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n3"}', values: 0x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n2",peer="n1"}', values: 1x15 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n2",peer="n3"}', values: 0x15 }
    alert_rule_test:
      - { alertname: FlotillaNodeMissing, eval_time: 9m, exp_alerts: [] }

  - name: a store has one copy on purpose
    interval: 1m
    input_series:
      - { series: 'flotilla_node_failures_tolerated{job="flotilla",instance="n1"}', values: 0x15 }
      - { series: 'flotilla_replication_factor_target{job="flotilla",instance="n1"}', values: 1x15 }
    alert_rule_test:
      - { alertname: FlotillaNoFailureTolerated, eval_time: 15m, exp_alerts: [] }

  - name: one node stays unready
    interval: 1m
    input_series:
      - { series: 'flotilla_ready{job="flotilla",instance="n1"}', values: 0x9 }
      - { series: 'flotilla_ready{job="flotilla",instance="n2"}', values: 1x9 }
    alert_rule_test:
      - { alertname: FlotillaNodeNotReady, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaNodeNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 is not ready.
              description: GET /readyz on the node gives the reason.
              runbook: docs/operations/recovery.md#a-node-is-down-or-not-ready

  - name: one partition loses its leader
    interval: 1m
    input_series:
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n1",partition="1"}', values: 1 0x8 }
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n2",partition="1"}', values: 1 0x8 }
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n1",partition="2"}', values: 1x9 }
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n2",partition="2"}', values: 1x9 }
    alert_rule_test:
      - { alertname: FlotillaPartitionWithoutLeader, eval_time: 1m, exp_alerts: [] }
      - alertname: FlotillaPartitionWithoutLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: 1 partitions have no leader.
              description: Their keys are unavailable. Bring back a majority of their nodes.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: one node is cut off
    interval: 1m
    input_series:
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n1",partition="1"}', values: 0x9 }
      - { series: 'flotilla_partition_leader_known{job="flotilla",instance="n2",partition="1"}', values: 1x9 }
      - { series: 'flotilla_partitions{job="flotilla",instance="n1"}', values: 13x9 }
      - { series: 'flotilla_partitions{job="flotilla",instance="n2"}', values: 13x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n1"}', values: 0x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n2"}', values: 13x9 }
    alert_rule_test:
      - { alertname: FlotillaPartitionWithoutLeader, eval_time: 9m, exp_alerts: [] }

  - name: every replica of four partitions is down
    interval: 1m
    input_series:
      - { series: 'flotilla_partitions{job="flotilla",instance="n1"}', values: 13x9 }
      - { series: 'flotilla_partitions{job="flotilla",instance="n2"}', values: 13x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n1"}', values: 5x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n2"}', values: 4x9 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n2"}', values: 1x9 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n3"}', values: 0x9 }
    alert_rule_test:
      - alertname: FlotillaPartitionWithoutLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: 4 partitions have no leader.
              description: Their keys are unavailable. Bring back a majority of their nodes.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: a running leader is not scraped
    interval: 1m
    input_series:
      - { series: 'flotilla_partitions{job="flotilla",instance="n1"}', values: 13x9 }
      - { series: 'flotilla_partitions{job="flotilla",instance="n2"}', values: 13x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n1"}', values: 5x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n2"}', values: 4x9 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n2"}', values: 1x9 }
      - { series: 'flotilla_peer_connected{job="flotilla",instance="n1",peer="n3"}', values: 1x9 }
    alert_rule_test:
      - { alertname: FlotillaPartitionWithoutLeader, eval_time: 9m, exp_alerts: [] }

  - name: the only node has stopped a replica
    interval: 1m
    input_series:
      - { series: 'flotilla_partitions{job="flotilla",instance="n1"}', values: 13x9 }
      - { series: 'flotilla_partitions_led{job="flotilla",instance="n1"}', values: 12x9 }
    alert_rule_test:
      - alertname: FlotillaPartitionWithoutLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla }
            exp_annotations:
              summary: 1 partitions have no leader.
              description: Their keys are unavailable. Bring back a majority of their nodes.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: a replica is quarantined
    interval: 1m
    input_series:
      - { series: 'flotilla_replicas{job="flotilla",instance="n1",state="in_doubt"}', values: 0 0 1x7 }
      - { series: 'flotilla_replicas{job="flotilla",instance="n1",state="ok"}', values: 9x9 }
    alert_rule_test:
      - { alertname: FlotillaReplicaQuarantined, eval_time: 2m, exp_alerts: [] }
      - alertname: FlotillaReplicaQuarantined
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1, state: in_doubt }
            exp_annotations:
              summary: n1 has quarantined a replica.
              description: The replica is rebuilt from its peers. Check the disk for errors.
              runbook: docs/operations/recovery.md#quarantined-data

  - name: snapshots keep failing
    interval: 1m
    input_series:
      - { series: 'flotilla_snapshots_failing{job="flotilla",instance="n1"}', values: 2x9 }
      - { series: 'flotilla_snapshots_failing{job="flotilla",instance="n2"}', values: 0x9 }
    alert_rule_test:
      - { alertname: FlotillaSnapshotFailing, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaSnapshotFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 keeps failing to send 2 snapshots.
              description: A replica cannot be rebuilt. Its snapshots fail, or it needs one after another. The log of this node and "flotilla ops" give the reason.
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail

  - name: scrubs are overdue
    interval: 1m
    input_series:
      - { series: 'flotilla_scrubs_overdue{job="flotilla",instance="n1"}', values: 2x9 }
      - { series: 'flotilla_scrubs_overdue{job="flotilla",instance="n2"}', values: 1 1 0x7 }
    alert_rule_test:
      - { alertname: FlotillaScrubOverdue, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaScrubOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 has 2 replicas whose scrub is overdue.
              description: Corruption may go unnoticed. Run "flotilla doctor", which names the cause.
              runbook: docs/operations/recovery.md#a-scrub-is-overdue

  - name: n1 restarts before its scrubs end, n2 after them, and n3 scrubs weekly
    interval: 12h
    input_series:
      - { series: 'flotilla_scrubs_pending{job="flotilla",instance="n1"}', values: 3 1 3 1 3 1 3 }
      - { series: 'flotilla_scrubs_pending{job="flotilla",instance="n2"}', values: 3 0 3 0 3 0 3 }
      - { series: 'flotilla_scrubs_pending{job="flotilla",instance="n3"}', values: 3x6 }
      - { series: 'flotilla_scrub_interval_seconds{job="flotilla",instance="n1"}', values: 86400x6 }
      - { series: 'flotilla_scrub_interval_seconds{job="flotilla",instance="n2"}', values: 86400x6 }
      - { series: 'flotilla_scrub_interval_seconds{job="flotilla",instance="n3"}', values: 604800x6 }
    alert_rule_test:
      - { alertname: FlotillaScrubNeverEnds, eval_time: 60h, exp_alerts: [] }
      - alertname: FlotillaScrubNeverEnds
        eval_time: 72h
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 has not finished scrubbing for three days.
              description: The whole cluster restarts before its scrubs end. Raise scrub.bytesPerSecondMax.
              runbook: docs/operations/recovery.md#a-scrub-is-overdue

  - name: a disk is a quarter free, but close to the reserve of its node
    interval: 1m
    input_series:
      - { series: 'flotilla_disk_free_bytes{job="flotilla",instance="n1"}', values: 2560x9 5000x9 }
      - { series: 'flotilla_disk_free_min_bytes{job="flotilla",instance="n1"}', values: 2000x120 }
      - { series: 'flotilla_disk_size_bytes{job="flotilla",instance="n1"}', values: 10000x120 }
      - { series: 'flotilla_disk_free_bytes{job="flotilla",instance="n2"}', values: 3100x19 }
      - { series: 'flotilla_disk_free_min_bytes{job="flotilla",instance="n2"}', values: 2000x120 }
      - { series: 'flotilla_disk_size_bytes{job="flotilla",instance="n2"}', values: 10000x120 }
    alert_rule_test:
      - { alertname: FlotillaDiskLow, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaDiskLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 has only 2.5kiB of free disk space.
              description: Enlarge the disk or delete keys. "flotilla du" shows the largest folders.
              runbook: docs/operations/recovery.md#free-disk-space
      - { alertname: FlotillaDiskLow, eval_time: 11m, exp_alerts: [] }

  - name: one disk fills for 40 minutes, one is low but steady, and one fills but is mostly empty
    interval: 1m
    input_series:
      - { series: 'flotilla_disk_free_bytes{job="flotilla",instance="n1"}', values: 5000x29 5000-15x40 4400x40 }
      - { series: 'flotilla_disk_free_min_bytes{job="flotilla",instance="n1"}', values: 2000x120 }
      - { series: 'flotilla_disk_size_bytes{job="flotilla",instance="n1"}', values: 10000x120 }
      - { series: 'flotilla_disk_free_bytes{job="flotilla",instance="n2"}', values: 2500x110 }
      - { series: 'flotilla_disk_free_min_bytes{job="flotilla",instance="n2"}', values: 2000x120 }
      - { series: 'flotilla_disk_size_bytes{job="flotilla",instance="n2"}', values: 10000x120 }
      - { series: 'flotilla_disk_free_bytes{job="flotilla",instance="n3"}', values: 9900x29 9900-60x40 7500x40 }
      - { series: 'flotilla_disk_free_min_bytes{job="flotilla",instance="n3"}', values: 2000x120 }
      - { series: 'flotilla_disk_size_bytes{job="flotilla",instance="n3"}', values: 10000x120 }
    alert_rule_test:
      - { alertname: FlotillaDiskFillingUp, eval_time: 35m, exp_alerts: [] }
      - alertname: FlotillaDiskFillingUp
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla, instance: n1 }
            exp_annotations:
              summary: At this rate, n1 will reject writes for lack of disk space within 4 hours.
              description: Enlarge the disk or delete keys. "flotilla du" shows the largest folders.
              runbook: docs/operations/recovery.md#free-disk-space
      - { alertname: FlotillaDiskFillingUp, eval_time: 100m, exp_alerts: [] }

  - name: writes are refused once
    interval: 1m
    input_series:
      - { series: 'flotilla_http_refusals_total{job="flotilla",instance="n1",reason="disk_full"}', values: 0 0 0 1x12 }
    alert_rule_test:
      - { alertname: FlotillaDiskFull, eval_time: 2m, exp_alerts: [] }
      - alertname: FlotillaDiskFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: flotilla, instance: n1, reason: disk_full }
            exp_annotations:
              summary: n1 rejects writes because a disk is nearly full.
              description: GET /readyz names the node. Free disk space or delete keys.
              runbook: docs/operations/recovery.md#free-disk-space
      - { alertname: FlotillaDiskFull, eval_time: 12m, exp_alerts: [] }

  - name: a drain waits for a node, across a change of the metadata leader
    interval: 1m
    input_series:
      - series: 'flotilla_changes_waiting{job="flotilla",instance="n1",type="drain",cause="node_down"}'
        values: 1x5 stale
      - series: 'flotilla_changes_waiting{job="flotilla",instance="n2",type="drain",cause="node_down"}'
        values: _x6 1x9 stale
    alert_rule_test:
      - { alertname: FlotillaChangeWaiting, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaChangeWaiting
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, type: drain, cause: node_down }
            exp_annotations:
              summary: 'A cluster change (drain) is getting nowhere: node_down.'
              description: Start the node that is down, or add one. "flotilla ops" has the details.
              runbook: docs/operations/cluster.md#when-a-change-waits
      - { alertname: FlotillaChangeWaiting, eval_time: 20m, exp_alerts: [] }

  - name: a split is cancelled, and later one runs out of disk space
    interval: 1m
    input_series:
      - { series: 'flotilla_splits_abandoned_total{job="flotilla",instance="n1",cause="cancelled"}', values: 0x30 1x50 }
      - { series: 'flotilla_splits_abandoned_total{job="flotilla",instance="n1",cause="disk"}', values: 0x40 1x40 }
    alert_rule_test:
      - { alertname: FlotillaSplitAbandoned, eval_time: 35m, exp_alerts: [] }
      - alertname: FlotillaSplitAbandoned
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: A split was abandoned because a node was running out of disk space.
              description: The partition keeps serving. Free disk space, then check "flotilla ops".
              runbook: docs/operations/recovery.md#free-disk-space
      - { alertname: FlotillaSplitAbandoned, eval_time: 75m, exp_alerts: [] }

  - name: a tenth of the operations fail
    interval: 1m
    input_series:
      - {
          series: 'flotilla_operations_total{job="flotilla",instance="n1",operation="put",outcome="ok"}',
          values: 0+90x20,
        }
      - {
          series: 'flotilla_operations_total{job="flotilla",instance="n1",operation="lock",outcome="unavailable"}',
          values: 0+10x20,
        }
    alert_rule_test:
      - { alertname: FlotillaOperationsFailing, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaOperationsFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: 10% of operations fail with a server error.
              description: flotilla_http_refusals_total gives the error codes. Run "flotilla doctor".
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail

  - name: few operations fail, and many keys are missing
    interval: 1m
    input_series:
      - {
          series: 'flotilla_operations_total{job="flotilla",instance="n1",operation="get",outcome="not_found"}',
          values: 0+99x20,
        }
      - {
          series: 'flotilla_operations_total{job="flotilla",instance="n1",operation="txn",outcome="unknown"}',
          values: 0+1x20,
        }
    alert_rule_test:
      - { alertname: FlotillaOperationsFailing, eval_time: 15m, exp_alerts: [] }

  - name: one node sheds two requests a second
    interval: 1m
    input_series:
      - { series: 'flotilla_http_refusals_total{job="flotilla",instance="n1",reason="overloaded"}', values: 0+120x20 }
      - { series: 'flotilla_http_refusals_total{job="flotilla",instance="n2",reason="overloaded"}', values: 0+30x20 }
    alert_rule_test:
      - { alertname: FlotillaOverloaded, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaOverloaded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1, reason: overloaded }
            exp_annotations:
              summary: n1 rejects requests with status 429.
              description: Reduce the load, use faster disks or add nodes.
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail

  - name: a tenth of the fsyncs of one node are slow
    interval: 1m
    input_series:
      - {
          series: 'flotilla_storage_batch_duration_seconds_bucket{job="flotilla",instance="n1",database="log",le="0.25"}',
          values: 0+90x20,
        }
      - {
          series: 'flotilla_storage_batch_duration_seconds_bucket{job="flotilla",instance="n1",database="log",le="1"}',
          values: 0+100x20,
        }
      - {
          series: 'flotilla_storage_batch_duration_seconds_bucket{job="flotilla",instance="n1",database="log",le="+Inf"}',
          values: 0+100x20,
        }
      - {
          series: 'flotilla_storage_batch_duration_seconds_bucket{job="flotilla",instance="n2",database="log",le="0.25"}',
          values: 0+100x20,
        }
      - {
          series: 'flotilla_storage_batch_duration_seconds_bucket{job="flotilla",instance="n2",database="log",le="+Inf"}',
          values: 0+100x20,
        }
    alert_rule_test:
      - { alertname: FlotillaSlowDisk, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaSlowDisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1, database: log }
            exp_annotations:
              summary: The p99 fsync time of n1 exceeds 250 ms.
              description: Every write waits for an fsync. Look for other users of the disk.
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail

  - name: elections go on, and then stop
    interval: 1m
    input_series:
      - { series: 'flotilla_elections_won_total{job="flotilla",instance="n1"}', values: 0+1x35 35x15 }
    alert_rule_test:
      - { alertname: FlotillaFrequentElections, eval_time: 29m, exp_alerts: [] }
      - alertname: FlotillaFrequentElections
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: Leaders have kept changing for 30 minutes.
              description: Look for packet loss, CPU throttling and restarting nodes.
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail
      - { alertname: FlotillaFrequentElections, eval_time: 45m, exp_alerts: [] }

  - name: one follower lags
    interval: 1m
    input_series:
      - {
          series: 'flotilla_partition_follower_lag_entries{job="flotilla",instance="n1",partition="1",peer="n2"}',
          values: 20000x12,
        }
      - {
          series: 'flotilla_partition_follower_lag_entries{job="flotilla",instance="n1",partition="1",peer="n3"}',
          values: 500x12,
        }
    alert_rule_test:
      - { alertname: FlotillaFollowerLagging, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaFollowerLagging
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, peer: n2 }
            exp_annotations:
              summary: Node n2 lags by 20000 entries.
              description: Check its disk and network.
              runbook: docs/operations/recovery.md#requests-are-slow-or-fail

  - name: one certificate lasts 10 more days, another 20
    interval: 1m
    input_series:
      - {
          series: 'flotilla_tls_certificate_expiry_timestamp_seconds{job="flotilla",instance="n1",certificate="node"}',
          values: 864600x12,
        }
      - {
          series: 'flotilla_tls_certificate_expiry_timestamp_seconds{job="flotilla",instance="n2",certificate="node"}',
          values: 1728000x12,
        }
    alert_rule_test:
      - { alertname: FlotillaCertificateExpiring, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaCertificateExpiring
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1, certificate: node }
            exp_annotations:
              summary: The node certificate of n1 expires in 10d 0h 0m 0s.
              description: Renew it. Clients and other nodes refuse an expired certificate.
              runbook: docs/operations/security.md#renew-certificates

  - name: one node cannot reload
    interval: 1m
    input_series:
      - { series: 'flotilla_tls_reload_failed{job="flotilla",instance="n1"}', values: 1x12 }
      - { series: 'flotilla_tls_reload_failed{job="flotilla",instance="n2"}', values: 0x12 }
    alert_rule_test:
      - { alertname: FlotillaCertificateReloadFailed, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaCertificateReloadFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: n1 cannot load its TLS files.
              description: It still uses the previous ones, but would not start again. Its log gives the reason.
              runbook: docs/operations/security.md#renew-certificates

  - name: one token lasts 6 more days, another 8
    interval: 1m
    input_series:
      - {
          series: 'flotilla_auth_token_expiry_timestamp_seconds{job="flotilla",instance="n1",token_id="a"}',
          values: 519000x12,
        }
      - {
          series: 'flotilla_auth_token_expiry_timestamp_seconds{job="flotilla",instance="n2",token_id="a"}',
          values: 519000x12,
        }
      - {
          series: 'flotilla_auth_token_expiry_timestamp_seconds{job="flotilla",instance="n1",token_id="b"}',
          values: 691200x12,
        }
    alert_rule_test:
      - { alertname: FlotillaTokenExpiring, eval_time: 9m, exp_alerts: [] }
      - alertname: FlotillaTokenExpiring
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, token_id: a }
            exp_annotations:
              summary: Token a expires in 6d 0h 0m 0s.
              description: Find it with "flotilla token ls". Run "flotilla token rotate", or revoke it if it is unused.
              runbook: docs/operations/security.md#rotate-a-token

  - name: a transaction stays unresolved
    interval: 1m
    input_series:
      - { series: 'flotilla_txn_oldest_unresolved_seconds{job="flotilla",instance="n1"}', values: 0+60x9 }
      - { series: 'flotilla_txn_oldest_unresolved_seconds{job="flotilla",instance="n2"}', values: 2x9 }
    alert_rule_test:
      - { alertname: FlotillaTransactionStalled, eval_time: 1m, exp_alerts: [] }
      - alertname: FlotillaTransactionStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, instance: n1 }
            exp_annotations:
              summary: A transaction on n1 has been unresolved for 2m 0s.
              description: Its keys may be locked. It resolves once all its partitions are available.
              runbook: docs/operations/recovery.md#a-partition-has-no-leader

  - name: n3 stays unfit to lead, and n2 is so only briefly
    interval: 1m
    input_series:
      - { series: 'flotilla_node_unfit_to_lead{job="flotilla",instance="n1",peer="n3",cause="slow"}', values: 1x10 }
      - { series: 'flotilla_node_unfit_to_lead{job="flotilla",instance="n2",peer="n3",cause="stalls"}', values: 1x10 }
      - {
          series: 'flotilla_node_unfit_to_lead{job="flotilla",instance="n1",peer="n2",cause="stalls"}',
          values: 1 stale,
        }
    alert_rule_test:
      - { alertname: FlotillaNodeUnfitToLead, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaNodeUnfitToLead
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, peer: n3 }
            exp_annotations:
              summary: Leaders are kept off n3, which keeps failing or is slow.
              description: Run "flotilla doctor", which names the cause.
              runbook: docs/operations/monitoring.md#unfit-nodes

  - name: the link between n1 and n3 breaks, which only n2 can tell from a failed node
    interval: 1m
    input_series:
      - { series: 'flotilla_links_broken{job="flotilla",instance="n1"}', values: 0x8 }
      - { series: 'flotilla_links_broken{job="flotilla",instance="n2"}', values: 0 1 0 1x5 }
    alert_rule_test:
      - { alertname: FlotillaLinkBroken, eval_time: 4m, exp_alerts: [] }
      - alertname: FlotillaLinkBroken
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla }
            exp_annotations:
              summary: Running nodes of flotilla cannot connect to each other.
              description: Stop no node. Run "flotilla doctor", which names the link and its direction.
              runbook: docs/operations/recovery.md#a-link-is-broken

  - name: zone a gains a majority, n2 is cut off, and another cluster has only one zone
    interval: 1m
    input_series:
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla",instance="n1",lost_zone="a"}', values: 1 1 0x20 }
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla",instance="n1",lost_zone="b"}', values: 1x22 }
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla",instance="n2",lost_zone="a"}', values: 0x22 }
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla",instance="n2",lost_zone="b"}', values: 0x22 }
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla-2",instance="n1",lost_zone="a"}', values: 0x22 }
      - { series: 'flotilla_zone_loss_tolerated{job="flotilla-2",instance="n2",lost_zone="a"}', values: 0x22 }
    alert_rule_test:
      - { alertname: FlotillaZoneLossNotTolerated, eval_time: 16m, exp_alerts: [] }
      - alertname: FlotillaZoneLossNotTolerated
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, job: flotilla, lost_zone: a }
            exp_annotations:
              summary: flotilla would not survive the loss of zone a.
              description: Run "flotilla doctor", which names the cause.
              runbook: docs/operations/monitoring.md#fault-tolerance
