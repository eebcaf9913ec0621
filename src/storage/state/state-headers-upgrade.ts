/**
 * Upgrades from format 3, in which each group had its own header record under the key of today's marker. One batch
 * converts all headers before anything else is written, so the two layouts never mix.
 */
import { Scratch } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Database } from '../database.ts';
import { groupKey, RecordKind } from '../format/keys.ts';
import { StateHeaders, type StoredStateHeaders } from './state-headers.ts';
import { decodeOldStateHeader, type StateHeader } from '../format/state-records.ts';

/** Call for a database without header records. Returns the converted headers. Throws a StorageCorruption. */
export async function upgradeStateHeaders(
  state: Database,
  partitions: readonly PartitionId[],
): Promise<StoredStateHeaders> {
  const found = new Map<PartitionId, StateHeader>();
  for (const partition of partitions) {
    const key = groupKey(partition, RecordKind.machineState);
    const value = state.get(key);
    if (value === undefined) continue;
    const header = decodeOldStateHeader(key, value);
    if (header !== undefined) found.set(partition, header);
  }
  if (found.size === 0) return found;
  const stateHeaders = new StateHeaders(new Map());
  for (const [partition, header] of found) stateHeaders.set(partition, header);
  const batch = state.batch();
  stateHeaders.encode(batch, new Scratch());
  await batch.write();
  return found;
}
