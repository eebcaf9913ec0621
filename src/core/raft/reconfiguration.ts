/**
 * Membership changes on a leader (paper, section 6; thesis, chapter 4). New members join as learners, which do not
 * vote. Voters change by joint consensus, in which every decision needs a majority of both the old and the new set.
 *
 * Safety: only one change runs at a time, so the quorums of consecutive configurations always overlap. No change starts
 * before the leader has committed an entry of its own term (Ongaro's note of July 2015 on single-server changes). Until
 * then, an earlier leader's uncommitted change may survive on another replica, and their quorums might not overlap.
 */
import { membersOf } from './configuration.ts';
import { findProgress, type Leader, type Member } from './member.ts';
import { type ChangeResult, type Configuration, type ConfigurationChange, noReplica, type ReplicaId } from './types.ts';

type PlannedConfiguration = { readonly type: 'planned'; readonly configuration: Configuration };
type ReconfigurationRefused = Extract<ChangeResult, { readonly type: 'refused' }>;

export function planChange(
  member: Member,
  role: Leader,
  change: ConfigurationChange,
): PlannedConfiguration | ReconfigurationRefused {
  const { index, configuration } = member.configurations.newest;
  if (role.transfer !== undefined) return refused('a leadership transfer is in progress');
  if (member.commitIndex < role.termStartIndex) return refused('no entry of this term is committed yet');
  if (configuration.votersOutgoing.length > 0) return refused('a voter change is in progress');
  if (index > member.commitIndex) return refused('the last change is not committed yet');
  switch (change.type) {
    case 'addLearner':
      return addLearner(configuration, change.host);
    case 'removeLearner':
      return removeLearner(configuration, change.replicaId);
    case 'raiseGeneration':
      if (change.generation <= configuration.generation) return refused('the generation must increase');
      return planned({ ...configuration, generation: change.generation });
    case 'changeVoters':
      return changeVoters(member, role, [...new Set(change.voters)]);
  }
}

function addLearner(configuration: Configuration, host: string): PlannedConfiguration | ReconfigurationRefused {
  if ([...configuration.hosts.values()].includes(host)) return refused(`${host} has a replica already`);
  const id = (configuration.replicaIdMax + 1) as ReplicaId;
  return planned({
    ...configuration,
    learners: [...configuration.learners, id],
    replicaIdMax: id,
    hosts: new Map([...configuration.hosts, [id, host]]),
  });
}

function removeLearner(configuration: Configuration, id: ReplicaId): PlannedConfiguration | ReconfigurationRefused {
  if (!configuration.learners.includes(id)) return refused(`replica ${id} is not a learner`);
  return planned(pruneHosts({ ...configuration, learners: configuration.learners.filter((other) => other !== id) }));
}

function changeVoters(
  member: Member,
  role: Leader,
  voters: readonly ReplicaId[],
): PlannedConfiguration | ReconfigurationRefused {
  const { configuration } = member.membership;
  if (voters.length === 0) return refused('a group needs at least one voter');
  const added = voters.filter((id) => !configuration.voters.includes(id));
  if (added.length === 0 && voters.length === configuration.voters.length) return refused('the voters are unchanged');
  for (const id of added) {
    const problem = promotionProblem(member, role, id);
    if (problem !== undefined) return refused(problem);
  }
  return planned({
    ...configuration,
    voters,
    votersOutgoing: configuration.voters,
    learners: configuration.learners.filter((id) => !added.includes(id)),
  });
}

/** A lagging or unreachable voter would enlarge the quorum without helping to reach it. */
function promotionProblem(member: Member, role: Leader, id: ReplicaId): string | undefined {
  const progress = findProgress(role, id);
  if (progress === undefined || !member.membership.configuration.learners.includes(id)) {
    return `replica ${id} is not a learner`;
  }
  const lag = member.log.lastIndex - progress.matchIndex;
  if (progress.state !== 'replicate' || lag > member.limits.promotionLagMax) {
    return `replica ${id} lacks ${lag} entries`;
  }
  return progress.recentlyActive ? undefined : `replica ${id} has not responded recently`;
}

/** The configuration that follows a committed joint one. Voters that were only outgoing are removed. */
export function leaveJoint(configuration: Configuration): Configuration {
  return pruneHosts({ ...configuration, votersOutgoing: [] });
}

export function removedMembers(before: Configuration, after: Configuration): readonly ReplicaId[] {
  const stay = new Set(membersOf(after));
  return membersOf(before).filter((id) => !stay.has(id) && id !== noReplica);
}

function pruneHosts(configuration: Configuration): Configuration {
  const hosts = new Map(membersOf(configuration).map((id) => [id, configuration.hosts.get(id) ?? '']));
  return { ...configuration, hosts };
}

function planned(configuration: Configuration): PlannedConfiguration {
  return { type: 'planned', configuration };
}

function refused(reason: string): ReconfigurationRefused {
  return { type: 'refused', reason };
}
