/** How long a correct cluster may take to recover once the faults have ended. */
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { livenessBoundMs } from './checkers/liveness-bound.ts';
import { leaderStatus } from './checkers/settled-check.ts';
import { lowestFactor } from './faults/cluster/factor-changes.ts';
import { loadBytes } from './neighbours/plan.ts';
import type { Simulation } from './simulation-parts.ts';
import { ballastBytes } from './space/plan.ts';
import { longestRoundTripMs } from './zones.ts';

/** Without transfers: a move takes about ten steps, and each may meet stragglers or an election. */
export const settledWithinMs = 180_000;

/** A generous size for one key in a snapshot, alone in its chunk. */
const recordBytes = 250;
/** The round trip of a snapshot chunk, without the fsync. */
const chunkMs = 20;
/** A handshake, a few campaigns, a transfer to a leader zone and the write. */
const recoveryTrips = 20;

/** The time in which every partition must accept a write, unless it needs a snapshot first. */
export function availableWithinMs({ world: { config }, swarm, nodes, injector }: Simulation): number {
  const { tickMs, electionTicksMax } = config.raft;
  const { diskToldMs, diskCheckMs } = config.storage;
  const { lowDisks, emptied } = injector.counters();
  // The message that a disk has free space again may have been lost.
  const diskNoticeMs = lowDisks > 0 ? diskToldMs + diskCheckMs : 0;
  return (
    diskNoticeMs +
    Math.ceil(recoveryTrips * longestRoundTripMs(swarm)) +
    livenessBoundMs({
      quality: swarm.quality,
      // A group that has removed a wiped node and not yet replaced it has one voter less.
      votersMin: lowestFactor(swarm) - (emptied > 0 ? 1 : 0),
      votersMax: nodes.length,
      away: nodes.filter((node) => node.state() === 'quarantined').length + injector.absentNodes().length,
      electionTimeoutMs: tickMs * electionTicksMax,
    })
  );
}

/** A snapshot holds keys and idempotency records. It is limited by the transfer rate and by one fsync per chunk. */
export function slowestTransferMs({ swarm, workload }: Simulation): number {
  const records = swarm.hotKeys + swarm.coldKeys + workload.operations.length + loadBytes(swarm) / recordBytes;
  const chunks = records / Math.max(1, swarm.snapshotChunkBytes / recordBytes);
  const ballastChunks = swarm.space?.values ?? 0;
  return (
    (1000 * (recordBytes * records + ballastBytes(swarm))) / swarm.snapshotBytesPerSecondMax +
    (chunks + ballastChunks) * (swarm.disk.fsyncMsMax + chunkMs + longestRoundTripMs(swarm))
  );
}

/**
 * If a quorum needs voters that lag behind the leader's compacted log, a write waits for their snapshots, which share
 * the node's transfer rate. Each may be sent twice: a log that reaches its size limit is compacted even during a
 * transfer, which makes that snapshot too old. There is no third time, because without a quorum nothing more is
 * committed or compacted.
 */
export function awaitedTransfersMs(simulation: Simulation, partition: PartitionId): number {
  const { nodes } = simulation;
  const status = leaderStatus(nodes, partition);
  if (status === undefined) return 0;
  const { voters, hosts } = status.configuration;
  const down = new Set(nodes.filter((node) => node.state() !== 'up').map((node): string => node.nodeId));
  const present = voters.filter((voter) => !down.has(hosts.get(voter) ?? ''));
  const lagging = status.progress.filter(
    ({ replicaId, matchIndex }) => present.includes(replicaId) && matchIndex < status.firstIndex - 1,
  );
  const hasQuorum = 2 * (present.length - lagging.length) > voters.length;
  return hasQuorum ? 0 : 2 * lagging.length * slowestTransferMs(simulation);
}
