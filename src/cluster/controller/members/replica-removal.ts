/**
 * Removes a quarantined replica from its group, at its own request. The controller starts a move without the replica's
 * node. Once the group has committed a configuration without the replica, that configuration is returned as its
 * tombstone. The ordinary repair then adds a learner with a new id, on the same node or another.
 *
 * Safety: the change needs a majority of the previous voters, among which the quarantined replica counts but never
 * responds. If the others are not a majority, the group stalls.
 */
import * as v from 'valibot';
import { encodeConfiguration } from '../../../core/raft/configuration.ts';
import type { Configuration } from '../../../core/raft/types.ts';
import type { Clock } from '../../../base/clock.ts';
import type { GroupMembers } from '../../admin/group-members.ts';
import { isUnanswered } from '../../routing/leader-calls.ts';
import type { PartitionMap } from '../../map/partition-map.ts';
import * as field from '../../../network/rpc/fields.ts';
import type { Infer } from '../../../network/rpc/schema.ts';
import { placementOf, placementWithout } from '../moves/placements.ts';
import type { MoveRecord } from '../../map/records.ts';
import type { MetadataState } from '../../metadata/state.ts';
import { removeUnlistedMember } from './unlisted-learners.ts';
import type { MetadataWriter } from '../../metadata/writer.ts';
import { encodedConfigurationSchema } from '../../admin/configuration-schema.ts';

export const leaveRequestSchema = v.object({
  partition: field.partitionId,
  nodeId: field.nodeId,
  replicaId: field.replicaId,
});
export type LeaveRequest = Infer<typeof leaveRequestSchema>;

export type LeaveResponse =
  | { readonly type: 'left_out'; readonly configuration: Configuration }
  /** The caller should retry. `detail` says what the removal is waiting for. */
  | { readonly type: 'not_yet'; readonly detail: string };

export interface ReplicaRemovalPorts {
  readonly map: PartitionMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly clock: Clock;
}

/** Call only on the metadata leader, after it has read its group. Idempotent. */
export async function removeFromGroup(
  ports: ReplicaRemovalPorts,
  { partition, nodeId, replicaId }: LeaveRequest,
  deadlineAt: number,
): Promise<LeaveResponse> {
  const { map, state, writer, members, clock } = ports;
  // Use only half of the time, so that the caller is still waiting when an unresponsive group is reported.
  const now = clock.monotonicMs();
  const view = await members.view(partition, now + (deadlineAt - now) / 2);
  if (isUnanswered(view)) return notYet('no leader of the group responds: a majority is unavailable');
  const { configuration, committed } = view;
  if (configuration.hosts.get(replicaId) !== nodeId) {
    return committed ? { type: 'left_out', configuration } : notYet('waiting for its removal from the group to commit');
  }
  const move = state.moves.get(partition);
  const placement = placementOf({ map, moves: state.moves }, partition);
  if (!placement.includes(nodeId)) {
    if (move === undefined) await removeUnlistedMember(ports, { partition, nodeId }, deadlineAt);
    return notYet('its removal from the group is in progress');
  }
  // A voter that another purge is removing has lost its data, so it must not be kept as a substitute.
  const present = move?.record.reason === 'purge' ? undefined : configuration;
  const target = placementWithout(nodeId, placement, present);
  if (target.length === 0) return notYet('no other node has a replica of the partition');
  const record: MoveRecord = { partition, target, reason: 'purge', sinceMs: Math.floor(clock.wallMs()) };
  await writer.write([{ type: 'put', record: { type: 'move', record }, revision: move?.revision ?? 0 }], deadlineAt);
  return notYet('starting its removal from the group');
}

function notYet(detail: string): LeaveResponse {
  return { type: 'not_yet', detail };
}

export const leaveResponseSchema = v.variant('type', [
  v.object({ type: v.literal('left_out'), configuration: encodedConfigurationSchema }),
  v.object({ type: v.literal('not_yet'), detail: v.string() }),
]);
export type EncodedLeaveResponse = Infer<typeof leaveResponseSchema>;

export function encodeLeaveResponse(response: LeaveResponse): EncodedLeaveResponse {
  if (response.type === 'not_yet') return { ...response };
  return { type: 'left_out', configuration: encodeConfiguration(response.configuration) };
}
