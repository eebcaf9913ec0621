/** The digest of an area's first records, by which an interrupted snapshot is compared with the sender's. */
import { emptyMachineState } from '../../core/kv/machine.ts';
import type { DatabaseReader, ScanRange } from '../database.ts';
import { withinArea } from '../format/keys.ts';
import { nothingCounted, type AreaCounts } from '../format/record-family.ts';
import { addCounts, areaCounts } from '../state/area-records.ts';
import { StateHasher } from '../state/state-hasher.ts';

export interface DigestedPrefix {
  /** The SHA-256 of every key and content, whichever area holds them. */
  readonly digest: Buffer;
  /** The last key, relative to the area. Undefined if there are no records. */
  readonly last: Buffer | undefined;
  readonly records: number;
  readonly bytes: number;
  readonly counts: AreaCounts;
}

const readAhead = { atOnce: 1024, bulkBytes: 256 * 1024 };

/** Asks `mayContinue` after each part, and returns undefined if it declines. Rejects with a StorageCorruption. */
export async function digestPrefix(
  database: Pick<DatabaseReader, 'scanChunks'>,
  range: Pick<ScanRange, 'from' | 'to'>,
  mayContinue: () => boolean,
): Promise<DigestedPrefix | undefined> {
  const hasher = new StateHasher(emptyMachineState, undefined);
  let lastKey: Buffer | undefined;
  let records = 0;
  let bytes = 0;
  let counts = nothingCounted;
  for await (const part of database.scanChunks({ ...range, ...readAhead })) {
    for (const [key, value] of part) {
      counts = addCounts(counts, areaCounts(key, value));
      hasher.add(key, value);
      lastKey = key;
      records += 1;
      bytes += key.length + value.length;
    }
    if (!mayContinue()) return undefined;
  }
  return { digest: hasher.finish(), last: lastKey && Buffer.from(withinArea(lastKey)), records, bytes, counts };
}
