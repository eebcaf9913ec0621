/** Node-wide metrics, read at a scrape. The counters copy totals that other modules keep. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { authGauges } from './auth-gauges.ts';
import { backupGauges } from './backup-gauges.ts';
import { changeGauges } from './change-gauges.ts';
import { instantGauges } from './instant-gauges.ts';
import type { NodeReadings } from './ports.ts';
import { restoreMetrics } from './restore-metrics.ts';
import { schedulerGauges } from './scheduler-gauges.ts';
import { scrubGauges } from './scrub-gauges.ts';
import { transactionGauges } from './transaction-gauges.ts';
import { unfitGauge } from './unfit-gauge.ts';
import { zoneGauges } from './zone-gauges.ts';

export class NodeGauges {
  readonly #updaters: readonly ((readings: NodeReadings) => void)[];

  constructor(registry: Registry) {
    const registers = [registry];
    const gauge = (name: string, help: string, of: (readings: NodeReadings) => number | undefined) => {
      const metric = new Gauge({ name: `flotilla_${name}`, help: `Gauge, ${help}`, registers });
      return (readings: NodeReadings): void => {
        const value = of(readings);
        // An unknown value has no sample, because 0 could raise an alert.
        if (value === undefined) metric.remove();
        else metric.set(value);
      };
    };
    const total = (name: string, help: string, of: (readings: NodeReadings) => number) => {
      const metric = new Counter({ name: `flotilla_${name}_total`, help: `Counter, ${help}`, registers });
      return (readings: NodeReadings): void => {
        metric.reset();
        metric.inc(of(readings));
      };
    };
    this.#updaters = [
      gauge(
        'links_broken',
        'links: down between nodes that this node knows to be running.',
        ({ brokenLinks }) => brokenLinks,
      ),
      gauge('ready', '1 or 0: whether /readyz reports the node as ready.', ({ ready }) => (ready ? 1 : 0)),
      gauge('stop_waiting', '1 or 0: whether the node has asked to stop, and must not yet.', ({ isWaitingToStop }) =>
        isWaitingToStop ? 1 : 0,
      ),
      total(
        'elections_started',
        'elections: started by replicas on this node, excluding pre-votes.',
        ({ electionsStarted }) => electionsStarted,
      ),
      total('elections_won', 'elections: won by replicas on this node.', ({ electionsWon }) => electionsWon),
      gauge(
        'raft_messages_waiting',
        'messages: received Raft messages waiting to be processed.',
        ({ queues }) => queues.messages,
      ),
      gauge(
        'writes_waiting',
        'writes: waiting to be proposed or committed by local leaders. Limited per partition by ' +
          'raft.pendingRequestsMax.',
        ({ queues }) => queues.writes,
      ),
      gauge(
        'writes_under_way',
        'writes: in-flight client writes admitted by local leaders.',
        ({ writesUnderWay }) => writesUnderWay,
      ),
      gauge(
        'writes_under_way_max',
        'writes: current limit on in-flight writes, based on measured disk throughput. +Inf until that is known.',
        ({ writesUnderWayMax }) => writesUnderWayMax,
      ),
      gauge(
        'writes_stalled',
        'writes: client writes waiting for admission because the log disk has stalled.',
        ({ writesStalled }) => writesStalled,
      ),
      gauge(
        'catch_up_delaying_partitions',
        'partitions: led here, and delaying writes so that a replica can catch up.',
        ({ catchUps }) => catchUps.delayingPartitions,
      ),
      total(
        'catch_up_delayed_writes',
        'writes: delayed so that a replica can catch up.',
        ({ catchUps }) => catchUps.delayedWrites,
      ),
      gauge(
        'reads_waiting',
        'reads: waiting for local leaders to confirm their leadership, or for a prefetch.',
        ({ queues }) => queues.reads,
      ),
      gauge(
        'storage_pending_bytes',
        'bytes: staged but not yet durable. Writes are rejected above storage.pendingBytesMax.',
        ({ pendingBytes }) => pendingBytes,
      ),
      gauge('disk_free_bytes', 'bytes: available on the disk of the data directory.', ({ disk }) => disk?.freeBytes),
      gauge('disk_size_bytes', 'bytes: the size of the disk of the data directory.', ({ disk }) => disk?.totalBytes),
      gauge(
        'disk_free_min_bytes',
        'bytes: free space below which writes are rejected.',
        (node) => node.diskFreeBytesMin,
      ),
      gauge(
        'stored_bytes',
        'bytes: keys and values in the replicas on this node, before compression.',
        ({ replicas }) => replicas.reduce((sum, { bytes }) => sum + bytes, 0),
      ),
      gauge('snapshots_sending', 'snapshots: being sent or waiting to be sent.', ({ snapshots }) => snapshots.sending),
      gauge('snapshots_receiving', 'snapshots: being received.', ({ snapshots }) => snapshots.receiving),
      gauge(
        'snapshots_failing',
        'snapshots: outgoing transfers that keep failing.',
        ({ snapshots }) => snapshots.failing,
      ),
      total(
        'snapshot_sent_bytes',
        'bytes: snapshot data acknowledged by receivers.',
        ({ snapshots }) => snapshots.sentBytes,
      ),
      total('snapshots_installed', 'snapshots: installed on this node.', ({ snapshots }) => snapshots.installed),
      snapshotsEnded(registry),
      schedulerGauges(registry),
      scrubGauges(registry),
      prefetches(registry),
      gauge('watchers', 'watches: open on this node.', ({ watchers }) => watchers),
      gauge(
        'watch_queued_bytes',
        'bytes: events queued for delivery to watchers.',
        ({ watchQueuedBytes }) => watchQueuedBytes,
      ),
      gauge(
        'feature_level_active',
        'level: the feature level that this node knows to be active.',
        ({ featureLevels }) => featureLevels.active,
      ),
      gauge(
        'feature_level_supported',
        'level: the highest feature level of this version.',
        ({ featureLevels }) => featureLevels.supported,
      ),
      gauge('revoked_certificates', 'certificates: that this node refuses.', (node) => node.revokedCertificates),
      gauge('leases', 'leases: active in the partitions that this node leads.', ({ leasesActive }) => leasesActive),
      total('leases_expired', 'leases: expired by this node.', ({ leasesExpired }) => leasesExpired),
      gauge('replication_factor_target', 'replicas: the replication factor.', ({ replication }) => replication.target),
      gauge(
        'replication_factor_achieved',
        'replicas: the fewest that any partition has, on nodes that are up or down.',
        ({ replication }) => replication.achieved,
      ),
      gauge('splits_running', 'splits: in progress in the whole cluster.', ({ splits }) => splits.running),
      total('splits', 'splits: finished in the whole cluster since it was created.', ({ splits }) => splits.finished),
      splitsAbandoned(registry),
      changeGauges(registry),
      gauge('lock_waiters', 'requests: trying or waiting for a lock on this node.', ({ lockWaiters }) => lockWaiters),
      total('lock_grants', 'requests: granted a lock by this node.', ({ lockGrants }) => lockGrants),
      restoreMetrics(registry),
      transactionGauges(registry),
      authGauges(registry),
      backupGauges(registry),
      instantGauges(registry),
      peers(registry),
      total(
        'peer_sent_messages',
        'messages: Raft messages, requests, responses and pings sent to other nodes.',
        ({ sentToPeers }) => sentToPeers.messages,
      ),
      total(
        'peer_socket_writes',
        'writes: to the sockets of other nodes. Several messages can share one.',
        ({ sentToPeers }) => sentToPeers.writes,
      ),
      total(
        'peer_sent_bytes',
        'bytes: sent to other nodes, before encryption.',
        ({ sentToPeers }) => sentToPeers.bytes,
      ),
      zoneGauges(registry),
      unfitGauge(registry),
    ];
  }

  take(readings: NodeReadings): void {
    for (const take of this.#updaters) take(readings);
  }
}

function prefetches(registry: Registry): (readings: NodeReadings) => void {
  const ended = new Counter({
    name: 'flotilla_storage_prefetches_total',
    help: 'Counter, keys: read ahead of their use because gets were waiting for the disk, by outcome.',
    labelNames: ['outcome'],
    registers: [registry],
  });
  return (readings) => {
    ended.reset();
    for (const [outcome, count] of Object.entries(readings.prefetches)) ended.inc({ outcome }, count);
  };
}

function snapshotsEnded(registry: Registry): (readings: NodeReadings) => void {
  const ended = new Counter({
    name: 'flotilla_snapshots_ended_total',
    help: 'Counter, snapshots: finished outgoing transfers, by outcome.',
    labelNames: ['outcome'],
    registers: [registry],
  });
  return ({ snapshots }) => {
    ended.reset();
    for (const [outcome, count] of Object.entries(snapshots.ended)) ended.inc({ outcome }, count);
  };
}

function splitsAbandoned(registry: Registry): (readings: NodeReadings) => void {
  const abandoned = new Counter({
    name: 'flotilla_splits_abandoned_total',
    help: 'Counter, splits: abandoned in the whole cluster since it was created, by cause.',
    labelNames: ['cause'],
    registers: [registry],
  });
  return (readings) => {
    abandoned.reset();
    for (const [cause, count] of Object.entries(readings.splitsAbandoned)) abandoned.inc({ cause }, count);
  };
}

/** One series for each other member of the cluster. */
function peers(registry: Registry): (readings: NodeReadings) => void {
  const labelNames = ['peer'] as const;
  const registers = [registry];
  const connected = new Gauge({
    name: 'flotilla_peer_connected',
    help: 'Gauge, 1 or 0: whether the connection to the peer is up.',
    labelNames,
    registers,
  });
  const queued = new Gauge({
    name: 'flotilla_peer_queued_bytes',
    help: 'Gauge, bytes: queued for sending to the peer, across both connections.',
    labelNames,
    registers,
  });
  const dropped = new Counter({
    name: 'flotilla_peer_dropped_messages_total',
    help: 'Counter, messages: Raft messages dropped because the peer was disconnected or its queue was full.',
    labelNames,
    registers,
  });
  return (readings) => {
    for (const metric of [connected, queued, dropped]) metric.reset();
    for (const { nodeId: peer, ...reading } of readings.peers) {
      connected.set({ peer }, reading.connected ? 1 : 0);
      queued.set({ peer }, reading.queuedBytes);
      dropped.inc({ peer }, reading.droppedMessages);
    }
  };
}
