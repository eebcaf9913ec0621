/** The search for a partition's leader, shared by client requests and internal calls. */
import type { Clock } from '../../base/clock.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { LimitsConfig } from '../../config/config.ts';
import { askingOrder, noTerm, willLearnLeader, type LeaderSources } from './best-leader.ts';
import type { LeaderHints } from './hints.ts';
import { memberNodes } from '../map/partition-map.ts';
import { isFields } from '../../base/shapes.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { KvOutcome } from './requests.ts';

export interface LeaderSearch {
  partition: PartitionDescriptor;
  /** Hints up to this term were refuted in this search. A deposed leader never leads in the same term again. */
  refutedTerm: number;
  /** When to stop waiting for a leader. Set by the first wait. */
  waitUntil: number | undefined;
  /** The number of turns taken without a hint. */
  asked: number;
  /** Counts the rounds, to rotate through the nodes that the map does not list for the partition. */
  unlistedRounds: number | undefined;
}

/** Lower than every term, including `noTerm`. */
export const nothingRefuted = -1;

export function beginSearch(partition: PartitionDescriptor): LeaderSearch {
  return { partition, refutedTerm: nothingRefuted, waitUntil: undefined, asked: 0, unlistedRounds: undefined };
}

/** What to do after an attempt that had no outcome and certainly no effect. */
export type NextLeaderAttempt = 'again' | 'wait';

/** The peer to try next, which is `hint` if it is connected. Undefined if the caller should wait. */
export function peerToAsk(
  sources: LeaderSources,
  search: LeaderSearch,
  hint: LeaderHint | undefined,
): LeaderHint | undefined {
  const { transport, hints } = sources;
  // The partition's members may have changed since the search began.
  const partition = sources.map.partition(search.partition.id) ?? search.partition;
  const { id } = partition;
  if (hint !== undefined && transport.connected(hint.nodeId)) return hint;
  if (hint !== undefined) hints.drop(id, hint);
  if (willLearnLeader(sources, partition)) return undefined;
  // No local replica will learn of a leader, so ask the partition's members in turn, and pause after each round.
  // A move may have replaced all listed members, and `unlistedNode` does not get through a large cluster in time.
  const arriving = sources.moveTarget?.(id)?.filter((peer) => transport.connected(peer)) ?? [];
  const members = [...new Set([...askingOrder(sources, partition), ...arriving])];
  const turn = search.asked++;
  const at = turn % (members.length + 2);
  const asked = members[at] ?? (at === members.length ? unlistedNode(sources, partition, search) : undefined);
  return asked === undefined ? undefined : { nodeId: asked, term: noTerm };
}

/**
 * Picks a node that the map does not list for the partition, a different one in each round. A move that is not recorded
 * yet may have removed all listed members of a small group. None of them can then name the leader, not even to the
 * controller, which must reach the group to record the move. Undefined in the first round, or if none is connected.
 */
function unlistedNode(
  { map, transport, nodeId }: LeaderSources,
  partition: PartitionDescriptor,
  search: LeaderSearch,
): NodeId | undefined {
  const isOther = (id: NodeId): boolean =>
    id !== nodeId && !partition.replicas.some((replica) => replica.nodeId === id);
  const reachable = memberNodes(map).filter((node) => isOther(node.nodeId) && transport.connected(node.nodeId));
  const found =
    search.unlistedRounds === undefined ? undefined : reachable[search.unlistedRounds % reachable.length]?.nodeId;
  search.unlistedRounds = (search.unlistedRounds ?? -1) + 1;
  // Skip to the start of the next round.
  if (found === undefined) search.asked++;
  return found;
}

/**
 * Records that `wrong` has declined a request as not the leader. Retries immediately if `newer` names a later leader or
 * `wrong` was a guess.
 *
 * A leader also declines while it transfers its leadership, and then names itself. Its term is not refuted, because the
 * transfer may be aborted. Nor does that time count as a wait for a missing leader.
 */
export function refute(
  hints: LeaderHints,
  search: LeaderSearch,
  { wrong, newer }: { readonly wrong: LeaderHint; readonly newer: LeaderHint | undefined },
): NextLeaderAttempt {
  if (isSameLeader(wrong, newer)) {
    search.waitUntil = undefined;
    return 'wait';
  }
  const { id } = search.partition;
  hints.drop(id, wrong);
  search.refutedTerm = Math.max(search.refutedTerm, wrong.term);
  if (newer !== undefined && newer.term > search.refutedTerm) {
    hints.learn(id, newer);
    return 'again';
  }
  return afterFailure(wrong);
}

export function isSameLeader(one: LeaderHint, other: LeaderHint | undefined): boolean {
  return one.nodeId === other?.nodeId && one.term === other.term;
}

/** After a harmless failure to reach `asked`: move on to the next node if it was only a guess, and otherwise wait. */
export function afterFailure(asked: LeaderHint): NextLeaderAttempt {
  return asked.term === noTerm ? 'again' : 'wait';
}

/**
 * Whether nothing was sent, or the peer has said that it does not serve yet. After any other failure, the request may
 * have run. A wiped member waits to be added again while the map still lists it, so a search must get past it.
 */
export function neverRan(failure: unknown): boolean {
  if (!isFields(failure) || failure['type'] !== 'request_failure') return false;
  return failure['sent'] === false || failure['kind'] === 'not_serving';
}

/** Whether a peer request failed because a queue was full at either end of a working connection. */
export function isCongestion(failure: unknown): boolean {
  return isFields(failure) && failure['kind'] === 'congested';
}

export function congested(partition: PartitionId, peer: NodeId): KvOutcome {
  const detail = `The connection to node ${peer} is congested. Retry later, or send fewer large requests at once.`;
  return { type: 'overloaded', partition, detail, retryAfterMs: 1000, congested: true };
}

export function leaderWaitExpired(
  { clock, limits }: { readonly clock: Clock; readonly limits: Pick<LimitsConfig, 'leaderWaitMsMax'> },
  search: LeaderSearch,
): boolean {
  const now = clock.monotonicMs();
  search.waitUntil ??= now + limits.leaderWaitMsMax;
  return now >= search.waitUntil;
}
