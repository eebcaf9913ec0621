/** Finds the log position from which a watch misses no acknowledged write to its keys. */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { overlap, type KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

/**
 * Asks a partition's leader for its position, and responds by `deadlineAt`.
 *
 * Without `keys` it waits for no transaction, so watches of any keys can share the request. The response then reports
 * which keys are locked. With `keys` it waits for the transactions that lock one of them.
 */
export type AskPoint = (partition: PartitionId, deadlineAt: number, keys?: KeyBounds) => Promise<KvOutcome>;

/**
 * Safety: a transaction can be acknowledged before it has written its share in this partition, but it holds its locks
 * until then. A position at which none of `keys` is locked therefore includes all acknowledged writes to them.
 */
export function mayLackWrites(outcome: KvOutcome, keys: KeyBounds): boolean {
  return outcome.type === 'point' && outcome.locked?.some((locked) => overlap(locked, keys)) === true;
}

/** A position that includes every committed write to `keys`. Only locks on those keys cost a second request. */
export async function unlockedPoint(
  point: AskPoint,
  partition: PartitionId,
  deadlineAt: number,
  keys: KeyBounds,
): Promise<KvOutcome> {
  const outcome = await point(partition, deadlineAt);
  return mayLackWrites(outcome, keys) ? point(partition, deadlineAt, keys) : outcome;
}

export function rangeName({ from, to }: KeyBounds): string {
  return `${Buffer.from(from).toString('hex')}-${Buffer.from(to ?? []).toString('hex')}`;
}
