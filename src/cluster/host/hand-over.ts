/**
 * Transfers a node's leaderships before it stops, so that no group waits for an election timeout.
 *
 * The node first announces its shutdown. Once a peer has responded, it sends this node no more requests or leaderships.
 * A request that finds no leader meanwhile waits for the next one on the node that received it. The local replicas
 * avoid campaigning (`Replica.prepareShutdown`), so that no leadership returns.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { Replica } from '../replica/replica.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { leavingRpc } from './leaving.ts';

export interface LeadingReplica {
  readonly partition: PartitionId;
  readonly leadership: Pick<Replica['leadership'], 'successor' | 'transfer'>;
}

export interface HandOverOptions {
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request'>;
  readonly peers: readonly NodeId[];
  /** Identifies this start of the node, so that the announcement does not apply to the next one. */
  readonly nonce: string;
  /** The local replicas that lead now. */
  readonly leading: () => readonly LeadingReplica[];
  /** Other nodes that are shutting down. */
  readonly leaving: ReadonlySet<NodeId>;
  /** The nodes in `placement.leaderZones`. */
  readonly preferred?: ReadonlySet<NodeId>;
  /** Nodes that get a leadership only if no other can take it. */
  readonly unfit?: ReadonlySet<NodeId>;
  readonly timeoutMs: number;
  /** A transfer that takes longer is retried with another node. */
  readonly attemptMs: number;
}

/** A transfer takes only a few messages and fsyncs. */
const pollMs = 5;

/** Resolves when every leadership has moved or has no transferee, or after `timeoutMs`. */
export async function handOver(options: HandOverOptions): Promise<void> {
  const { clock, timeoutMs, leading } = options;
  const endsAt = clock.monotonicMs() + timeoutMs;
  const announced = announceShutdown(options);
  const attempts = new Map<PartitionId, Attempt>();
  while (clock.monotonicMs() < endsAt) {
    const waiting = leading().filter((replica) => maybeMove(replica, attempts, options));
    if (waiting.length === 0) break;
    await sleep(clock, pollMs);
  }
  await announced;
}

interface Attempt {
  readonly to: NodeId;
  readonly startedAt: number;
  /** The transferees of earlier, failed attempts. */
  readonly failed: ReadonlySet<NodeId>;
}

/** Returns false if there is no possible transferee. */
function maybeMove(replica: LeadingReplica, attempts: Map<PartitionId, Attempt>, options: HandOverOptions): boolean {
  const { clock, leaving, unfit = [], attemptMs } = options;
  const now = clock.monotonicMs();
  const last = attempts.get(replica.partition);
  if (last !== undefined && now - last.startedAt < attemptMs && !leaving.has(last.to)) return true;
  const failed = new Set(last === undefined ? [] : [...last.failed, last.to]);
  // There may be time for only one more attempt, so it goes to the most advanced voter.
  const preferred = last === undefined ? options.preferred : undefined;
  const fit = replica.leadership.successor(new Set([...leaving, ...failed, ...unfit]), preferred);
  const untried =
    fit.type === 'found' ? fit : replica.leadership.successor(new Set([...leaving, ...failed]), preferred);
  const successor = untried.type === 'found' ? untried : replica.leadership.successor(leaving);
  if (successor.type !== 'found') return successor.type === 'none_active';
  attempts.set(replica.partition, { to: successor.nodeId, startedAt: now, failed });
  replica.leadership.transfer(successor.nodeId);
  return true;
}

/** A peer that does not respond soon is down, or will notice the shutdown by itself. */
async function announceShutdown({ transport, peers, nonce, attemptMs }: HandOverOptions): Promise<void> {
  await Promise.all(peers.map((peer) => tryCall(transport, peer, leavingRpc, { nonce }, attemptMs)));
}
