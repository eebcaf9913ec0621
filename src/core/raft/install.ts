/**
 * A follower's side of InstallSnapshot (paper, section 7, figure 13). The caller has received the snapshot and staged
 * it durably. This module decides whether to install it.
 *
 * Safety: a snapshot replaces the whole log, so it is installed only if the log lacks its last entry. Entries up to the
 * commit index are in the snapshot too, because both are committed. The remaining entries either conflict with the
 * snapshot or end before it, and the leader's longer log has every one of them that was committed.
 */
import { assert } from '../../base/assert.ts';
import { expectCommittedTerm } from './divergence.ts';
import { acknowledge, follow } from './follower.ts';
import { adoptConfiguration, becomeFollower, commitTo, type Member } from './member.ts';
import { hasRemoved } from './membership.ts';
import { type InstallResult, type InstallSnapshot, type LogIndex, noReplica } from './types.ts';

export function installSnapshot(member: Member, request: InstallSnapshot): InstallResult {
  const { index, snapshotTerm, term, from, configuration } = request;
  assert(request.to === member.replicaId, 'a snapshot is installed by its addressee');
  if (term < member.hardState.currentTerm || member.removed) return 'not_needed';
  if (term > member.hardState.currentTerm) becomeFollower(member, term, noReplica);
  const role = follow(member, from);
  if (index <= member.commitIndex) {
    expectCommittedTerm(member, index, snapshotTerm);
    acknowledge(member, from, member.commitIndex);
    return 'not_needed';
  }
  role.verifiedIndex = Math.max(role.verifiedIndex, index) as LogIndex;
  if (member.log.term(index) === snapshotTerm) {
    commitTo(member, index);
    acknowledge(member, from, index);
    return 'not_needed';
  }
  member.log.reset({ index, term: snapshotTerm });
  member.durability.installed({ index, term: snapshotTerm });
  member.commitIndex = index;
  member.applyingIndex = index;
  member.appliedIndex = index;
  member.configurations.reset(configuration);
  adoptConfiguration(member);
  member.removed = hasRemoved(configuration.configuration, member.replicaId);
  acknowledge(member, from, index);
  return 'installing';
}
