/**
 * A delayed step of an abandoned move can add a learner after the move's record is gone. The directory does not list
 * that learner, so no plan removes it, and it would block a drain, a rejoin or a quarantine of its node forever.
 */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { GroupMembers } from '../admin/group-members.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import type { MetadataState } from './state.ts';

/**
 * Tries once to remove the partition's learner on `nodeId`, if it has one and no move is in flight.
 *
 * Safety: a learner is in no quorum, and the change applies only to the configuration that was read. If a move starts
 * meanwhile and needs the learner, it adds a new one.
 */
export async function removeUnlistedLearner(
  { members, state }: { readonly members: GroupMembers; readonly state: MetadataState },
  { partition, nodeId }: { readonly partition: PartitionId; readonly nodeId: NodeId },
  deadlineAt: number,
): Promise<void> {
  const view = await members.view(partition, deadlineAt);
  if (isUnanswered(view) || state.moves.has(partition)) return;
  const { learners, hosts } = view.configuration;
  const replicaId = learners.find((id) => hosts.get(id) === nodeId);
  if (replicaId === undefined) return;
  await members.change(partition, { ifIndex: view.index, change: { type: 'removeLearner', replicaId }, deadlineAt });
}
