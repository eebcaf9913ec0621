/**
 * Upgrades from format 3, in which each group had its own header record under the key of today's marker. One batch
 * converts all headers before anything else is written, so the two layouts never mix.
 */
import { Scratch } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Database } from '../database.ts';
import { groupKey, RecordKind } from '../format/keys.ts';
import { StateHeads, type StoredHeads } from './state-heads.ts';
import { decodeOldHead, type StateHead } from '../format/state-records.ts';

/** Call for a database without header records. Returns the converted headers. Throws a StorageDamage. */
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
