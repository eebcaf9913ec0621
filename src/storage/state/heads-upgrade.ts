/**
 * Up to format 3 the state of each group had a record of its own for its machine state, where its mark is now. All are gathered in one batch, before anything
 * else is written: so there are either all of the old ones or all of the new.
 */
import { Scratch } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Database } from '../database.ts';
import { groupKey, RecordKind } from '../format/keys.ts';
import { StateHeads, type StoredHeads } from './state-heads.ts';
import { decodeOldHead, type StateHead } from '../format/state-records.ts';

/** For a database without heads, which holds something of `partitions`. Returns what it found. Throws a StorageDamage for a record that does not verify. */
export async function upgradeHeads(state: Database, partitions: readonly PartitionId[]): Promise<StoredHeads> {
  const found = new Map<PartitionId, StateHead>();
  for (const partition of partitions) {
    const key = groupKey(partition, RecordKind.machineState);
    const value = state.get(key);
    if (value === undefined) continue;
    const head = decodeOldHead(key, value);
    if (head !== undefined) found.set(partition, head);
  }
  if (found.size === 0) return found;
  const heads = new StateHeads(new Map());
  for (const [partition, head] of found) heads.set(partition, head);
  const batch = state.batch();
  heads.encode(batch, new Scratch());
  await batch.write();
  return found;
}
