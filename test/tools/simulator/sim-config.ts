import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { smallCacheConfig } from './memory-storage.ts';
import { selectedProtocols } from './protocols/protocols.ts';
import { withLimits } from './shrunken-limits.ts';
import type { Swarm } from './swarm.ts';
import { heavyFrameBytes } from './workload/heavy-writers.ts';
import type { SimConfig } from './world/world.ts';
import { labelsOf } from './zones.ts';

export function simConfig(swarm: Swarm): SimConfig {
  const small = withLimits(baseConfig(swarm), swarm.limits);
  let config = swarm.neighbours === undefined ? small : withDefaultLimits(small);
  for (const [, protocol] of selectedProtocols(swarm)) config = protocol.configure?.(config) ?? config;
  return config;
}

/** The bound on a neighbour's latency is that of the default settings. */
function withDefaultLimits(config: SimConfig): SimConfig {
  const { raft, snapshots, watch } = defaults;
  // The load's data exceeds the value cache, so that listings reach the database.
  const storage = { ...smallCacheConfig, valueCacheBytes: 256 * 1024, diskCheckMs: config.storage.diskCheckMs };
  return { ...config, raft, watch, storage, snapshots: { ...snapshots, pauseFactor: config.snapshots.pauseFactor } };
}

function baseConfig(swarm: Swarm): SimConfig {
  const names = Array.from({ length: swarm.nodes }, (_, index) => `n${index + 1}` as NodeId);
  return {
    ...defaults,
    dataDir: '/none',
    // Only `protocols/lost-disks/` wipes enough nodes for a second bootstrap.
    limits: { ...defaults.limits, bootstrapWaitMs: 0 },
    http: { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' },
    peer: { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' },
    storage: {
      ...defaults.storage,
      writeBufferBytes: swarm.logBytes,
      // Placement leaves space for a number of tables, so they keep their proportion to a memtable.
      tableBytesMax: Math.ceil((swarm.logBytes * defaults.storage.tableBytesMax) / defaults.storage.writeBufferBytes),
      batchBytesMax: swarm.logBytes,
      // Small enough to be reached on slow disks, which refuses writes and delays applying committed entries.
      pendingBytesMax: swarm.logBytes,
      headerCacheBytes: swarm.headerCacheBytes,
      // Small enough to be overwritten many times.
      valueCacheBytes: swarm.keyIndex ? 8 * 1024 : 0,
      ...(swarm.space && {
        compression: swarm.space.compressedShare < 1,
        diskFreeBytesMin: swarm.space.reserveBytes,
        diskFreeBytesMargin: swarm.space.marginBytes,
        diskFreeBytesStop: swarm.space.stopBytes,
        diskCheckMs: swarm.space.checkMs,
      }),
      // Most of these small splits would otherwise end between two measurements.
      ...(swarm.fillsSplitDisks && { diskCheckMs: 50 }),
    },
    transport: { ...defaults.transport, ...(swarm.heavyWriters > 0 && { frameBytesMax: heavyFrameBytes }) },
    raft: {
      ...defaults.raft,
      appendBytesMax: swarm.appendBytesMax,
      logKeepEntries: swarm.logKeepEntries,
      logKeepBytes: swarm.logBytesMax / 2,
      logBytesMax: swarm.logBytesMax,
      compactEntriesMin: swarm.compactEntriesMin,
      quiesceTicks: swarm.quiesceTicks,
      // The settings require that an append and one more entry fit a frame, and the production transport relies on it.
      ...(swarm.sockets &&
        swarm.heavyWriters > 0 && {
          appendBytesMax: Math.min(swarm.appendBytesMax, heavyFrameBytes / 4),
          joinedBytesMax: heavyFrameBytes / 4,
        }),
    },
    // Still longer than any client retries.
    state: { ...defaults.state, ...(swarm.outlivesSession && { idempotencyRetentionMs: 60_000 }) },
    snapshots: {
      ...defaults.snapshots,
      chunkBytes: swarm.snapshotChunkBytes,
      // The time limits of the final checks assume that transfers do not pause.
      pauseFactor: 0,
    },
    placement: {
      ...defaults.placement,
      leaders: swarm.leaders,
      leaderZones: swarm.leaderZones,
      moveBytesPerSecondMax: swarm.snapshotBytesPerSecondMax,
      // Short where the run waits for balance or gathers leaders. Automatic transfers then also happen between faults.
      ...((swarm.clusterChangeEveryMs > 0 || swarm.leaders === 'together') && { evenLeadersAfterMs: 2000 }),
      ...(swarm.plan && { replaceDownAfterMs: 15_000 }),
      ...(swarm.space && { replaceDownAfterMs: 4000 }),
      // Shorter than most losses of a zone.
      ...(swarm.zoned && swarm.clusterChangeEveryMs > 0 && { replaceDownAfterMs: 3000 }),
    },
    scrub: {
      everyMs: swarm.scrubEveryMs,
      bytesPerSecondMax: swarm.scrubBytesPerSecondMax,
      pieceBytes: swarm.scrubPieceBytes,
      trapTimeoutMs: 2000,
      askEveryMs: 100,
      askTimeoutMs: 1000,
      silenceMs: 3000,
      retryMs: 500,
    },
    // Small enough for runs to reach the limits.
    watch: {
      watchersMax: 100,
      bookmarkMs: 1000,
      confirmMs: 500,
      contactMs: 5000,
      pollMs: 1000,
      pollReturnMs: 500,
      retryMs: 50,
      pageBytesMax: 500,
      bufferBytesMax: 500,
      buffersBytesMax: 1000,
    },
    bootstrap: {
      partitions: swarm.partitions,
      replicationFactor: swarm.replicationFactor,
      nodes: names.map((nodeId, index) => ({
        nodeId,
        http: `http://${nodeId}:${index + 1}`,
        peer: `${nodeId}:${index + 1}`,
        labels: labelsOf(swarm, nodeId),
      })),
    },
  };
}
