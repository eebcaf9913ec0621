/**
 * The status and the events name only true leaders of a term. The status shows what happened before it was requested:
 * it never prefers a deposed leader to a reachable successor. The events list each election once, and the newest first.
 */
import type { ClusterEvent } from '../../../../../src/cluster/admin/events.ts';
import type { PartitionStatus } from '../../../../../src/cluster/admin/status-types.ts';
import type { NodeId, PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../../src/core/raft/types.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import type { World } from '../../world/world.ts';

const rule = 'status';

interface Leadership {
  readonly partition: PartitionId;
  readonly nodeId: NodeId;
  readonly term: number;
}

/** Call it when the status is requested, and the returned function with the response. */
export function statusRequested(simulation: Simulation): (partitions: readonly PartitionStatus[]) => void {
  const before = new Set(leaderships(simulation).map((one) => JSON.stringify(one)));
  return (partitions) => {
    const throughout = leaderships(simulation).filter((one) => before.has(JSON.stringify(one)));
    for (const { id, leader, term, replicas } of partitions) {
      if (leader !== null) checkLeader(simulation.world, { partition: id, nodeId: leader, term });
      const reachable = replicas.filter(({ state }) => state !== 'unreachable').map(({ nodeId }) => nodeId);
      const hidden = throughout.find(
        (one) => one.partition === id && reachable.includes(one.nodeId) && (leader === null || term < one.term),
      );
      if (hidden === undefined) continue;
      const shown = leader === null ? 'no leader' : `${leader} in term ${term}`;
      throw new Violation(rule, `the status shows ${shown}, while ${hidden.nodeId} led in term ${hidden.term}`, id);
    }
  };
}

export function checkEvents(world: World, events: readonly ClusterEvent[]): void {
  const elections = new Set<string>();
  for (const [at, { type, partition, node, detail, atMs }] of events.entries()) {
    if (atMs > (events[at - 1]?.atMs ?? Infinity))
      throw new Violation(rule, `"${detail}" is listed after an older event`);
    if (type !== 'election' || partition === undefined || node === undefined) continue;
    if (elections.has(detail)) throw new Violation(rule, `"${detail}" is listed twice`, partition);
    elections.add(detail);
    checkLeader(world, { partition, nodeId: node, term: Number(/\d+$/.exec(detail)?.[0]) });
  }
}

/** The checker learns of a leader from its first message or write, which may come after the report. */
function checkLeader({ raftChecker }: World, { partition, nodeId, term }: Leadership): void {
  const elected = raftChecker.leaderOf(partition, term as Term) ?? nodeId;
  if (elected !== nodeId)
    throw new Violation(rule, `${nodeId} is shown for term ${term}, which ${elected} led`, partition);
}

/** Includes deposed leaders that have not noticed yet. */
function leaderships({ world, nodes }: Simulation): Leadership[] {
  return world.map.partitions.flatMap(({ id: partition }) =>
    nodes.flatMap((node) => {
      const replica = node.replica(partition);
      return replica?.leads === true ? [{ partition, nodeId: node.nodeId, term: replica.status().term }] : [];
    }),
  );
}
