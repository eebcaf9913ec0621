/**
 * Delayed steps of an abandoned move can add a learner, or make it a voter, after the move's record is gone. The
 * directory does not list that member, so no plan removes it, and it would block a drain, a rejoin or a quarantine of
 * its node forever.
 */
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { MoveRecord } from '../../map/records.ts';
import { isUnanswered } from '../../routing/leader-calls.ts';
import type { MovesPorts } from '../moves/moves.ts';

/**
 * Takes one step towards removing the partition's unlisted member on `nodeId`, if it has one and no move is in flight.
 * A learner is removed. For a voter, a move to the current voters lists them, and the usual removal then applies.
 *
 * Safety: a learner is in no quorum, and the change applies only to the configuration that was read. If a move starts
 * meanwhile and needs the learner, it adds a new one.
 */
export async function removeUnlistedMember(
  { members, state, map, writer, clock }: Pick<MovesPorts, 'members' | 'state' | 'map' | 'writer' | 'clock'>,
  { partition, nodeId }: { readonly partition: PartitionId; readonly nodeId: NodeId },
  deadlineAt: number,
): Promise<void> {
  const listedBefore = state.partitions.get(partition)?.revision;
  const view = await members.view(partition, deadlineAt);
  if (isUnanswered(view) || state.moves.has(partition)) return;
  const { voters, learners, hosts } = view.configuration;
  const replicaId = learners.find((id) => hosts.get(id) === nodeId);
  if (replicaId !== undefined) {
    await members.change(partition, { ifIndex: view.index, change: { type: 'removeLearner', replicaId }, deadlineAt });
    return;
  }
  const target = voters.map((id) => hosts.get(id) as NodeId);
  const isListed = map.partition(partition)?.replicas.some((replica) => replica.nodeId === nodeId) !== false;
  // A view from before the last move would undo that move.
  if (isListed || !target.includes(nodeId) || state.partitions.get(partition)?.revision !== listedBefore) return;
  const record: MoveRecord = { partition, target, reason: 'repair', sinceMs: Math.floor(clock.wallMs()) };
  await writer.write([{ type: 'put', record: { type: 'move', record }, revision: 0 }], deadlineAt);
}
