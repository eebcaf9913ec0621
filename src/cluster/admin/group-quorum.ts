/**
 * Decides which voters of a group count towards the failures that it survives. The leader's report decides, because
 * the node that collects the reports may be the one that is cut off. A quiesced leader hears nothing from its
 * followers, so each must also have a link to it, and confirm in its own report that it runs and follows that leader.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import type { QuorumStatus, ReplicaStatus } from './status-types.ts';

export interface GroupReports {
  /** The voters according to the directory, which records a move only after it has finished. */
  readonly listed: readonly NodeId[];
  readonly reports: readonly ReplicaStatus[];
  readonly leader: ReplicaStatus | undefined;
}

/** Undefined if the listed replicas say it all: they are the voters, are linked, and count while their state is `ok`. */
export function quorumStatus({ listed, reports, leader }: GroupReports): QuorumStatus | undefined {
  const voters = leader?.voters ?? listed;
  const outgoing = leader?.outgoingVoters ?? [];
  const running = reports.filter(
    ({ nodeId, state }) => state === 'ok' && (voters.includes(nodeId) || outgoing.includes(nodeId)),
  );
  const inSync = leader === undefined ? running : running.filter((report) => isInSync(report, leader));
  const cuts = running.flatMap((one, at) =>
    running.slice(at + 1).flatMap((other) => (areLinked(one, other) ? [] : [[one.nodeId, other.nodeId].sort()])),
  );
  const isListed = voters.length === listed.length && voters.every((nodeId) => listed.includes(nodeId));
  if (isListed && outgoing.length === 0 && inSync.length === running.length && cuts.length === 0) return undefined;
  return {
    voters: voters.toSorted(),
    ...(outgoing.length > 0 && { outgoingVoters: outgoing.toSorted() }),
    inSync: inSync.map(({ nodeId }) => nodeId).sort(),
    cuts: cuts.sort((one, other) => (one.join() < other.join() ? -1 : 1)),
  };
}

function isInSync(report: ReplicaStatus, leader: ReplicaStatus): boolean {
  if (report === leader) return true;
  if (report.leader !== leader.nodeId || report.unverified === true || !areLinked(report, leader)) return false;
  if (leader.lagging?.includes(report.nodeId) === true) return false;
  // After an election or a restart, the follower knows that it has caught up before the leader does.
  return leader.unconfirmed?.includes(report.nodeId) !== true || report.commitIndex >= leader.commitIndex;
}

/** One end's word is enough, because the other may not have noticed yet. */
function areLinked(one: ReplicaStatus, other: ReplicaStatus): boolean {
  return one.unlinked?.includes(other.nodeId) !== true && other.unlinked?.includes(one.nodeId) !== true;
}
