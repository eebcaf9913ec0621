/**
 * Finds and verifies the end of a stored log without iterating over deleted entries. A LevelDB iterator steps over
 * every tombstone before the next live record, and a compacted log has thousands. The reads are ordered to avoid them:
 *
 * - A forward seek from the log start shows whether there is any entry. If there is, it is found at once. In an empty
 *   log, only the tombstones of truncated entries precede the next group.
 * - A backward seek from the highest index, with `limit: 1`, finds the last entry before it reaches the tombstones
 *   below the log start.
 * - The other entries are read backwards from the last one, with a limit of exactly the expected count.
 */
import type { MachineState } from '../../core/kv/types.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { StorageCorruption } from '../corruption.ts';
import type { Database } from '../database.ts';
import { checkChain, type ChainPosition } from './group-log.ts';
import { indexKey, indexOfKey, RecordKind } from '../format/keys.ts';
import { decodeEntry, type ChainedEntry, type LogStart } from '../format/records.ts';

/**
 * Limits on the log tails verified at startup. The totals are divided evenly among the groups, with a minimum number of
 * entries for each. Unapplied entries are always verified. A short tail is enough, and keeps a start with many groups
 * fast: block checksums detect flipped bits, the batch sequence detects lost batches, and every read verifies its
 * record.
 */
const checkedEntries = 1024;
const checkedEntriesOfEach = 16;
const checkedBytes = 4 * 1024 * 1024;
/** Entries per scan. */
const chunkEntries = 256;

export interface TailCheckLimits {
  readonly entries: number;
  readonly bytes: number;
}

/** One group's share. Verification stops at whichever limit it reaches first. */
export function tailCheckLimits(groups: number): TailCheckLimits {
  return { entries: Math.max(checkedEntriesOfEach, Math.ceil(checkedEntries / groups)), bytes: checkedBytes / groups };
}

/** Verifies the log's tail, reading backwards, and returns its last position. Throws a StorageCorruption. */
export async function recoverLogEnd(
  database: Database,
  partition: PartitionId,
  options: { readonly start: LogStart; readonly applied: MachineState; readonly checked: TailCheckLimits },
): Promise<ChainPosition> {
  const { start, checked } = options;
  const { appliedIndex, appliedTerm } = options.applied;
  const beforeFirst = (start.firstIndex - 1) as LogIndex;
  const lastIndex = await lastStored(database, partition, start);
  if (appliedIndex > lastIndex || appliedIndex < beforeFirst) {
    throw corruptLog(partition, `applied up to ${appliedIndex}, but the log holds ${start.firstIndex} to ${lastIndex}`);
  }
  checkAppliedTerm(beforeFirst, start.previousTerm);
  let last: ChainPosition = { index: beforeFirst, term: start.previousTerm, checksum: start.previousChecksum };
  let next: ChainedEntry | undefined;
  let bytes = 0;
  for await (const { index, value } of entriesBackwards(database, partition, { first: start.firstIndex, lastIndex })) {
    const record = decodeEntry(indexKey(partition, RecordKind.logEntry, index), value);
    if (next === undefined) last = { index, term: record.entry.term, checksum: record.checksum };
    else checkChain(partition, record, next);
    next = record;
    bytes += value.length;
    checkAppliedTerm(index, record.entry.term);
    const enough = lastIndex - index + 1 >= checked.entries || bytes >= checked.bytes;
    if (index <= appliedIndex && enough) return last;
  }
  if (next !== undefined && next.previousChecksum !== start.previousChecksum) {
    throw corruptLog(partition, `log entry ${start.firstIndex} does not follow the log start record`);
  }
  return last;

  function checkAppliedTerm(index: number, term: number): void {
    if (index !== appliedIndex || term === appliedTerm) return;
    throw corruptLog(partition, `log entry ${index} has term ${term}, but the applied entry had term ${appliedTerm}`);
  }
}

/** Throws a StorageCorruption if an entry is missing. */
async function* entriesBackwards(
  database: Database,
  partition: PartitionId,
  { first, lastIndex }: { readonly first: LogIndex; readonly lastIndex: LogIndex },
): AsyncGenerator<{ readonly index: LogIndex; readonly value: Buffer }> {
  const keyOf = (index: number): Buffer => indexKey(partition, RecordKind.logEntry, index);
  let expected: number = lastIndex;
  for (let to: number = lastIndex; to >= first; to -= chunkEntries) {
    const from = Math.max(first, to - chunkEntries + 1);
    // The limit is exact, because looking for one more entry would step over the tombstones below the first.
    const range = { from: keyOf(from), to: keyOf(to), reverse: true, limit: to - from + 1 };
    for await (const [key, value] of database.scan(range)) {
      const index = indexOfKey(key);
      if (index !== expected) throw corruptLog(partition, `log entries ${index + 1} to ${expected} are missing`);
      yield { index, value };
      expected -= 1;
    }
    if (expected >= from) throw corruptLog(partition, `log entries ${from} to ${expected} are missing`);
  }
}

/** The approximate size of the entries up to `last`. */
export async function storedLogBytes(
  database: Database,
  partition: PartitionId,
  { firstIndex }: LogStart,
  last: LogIndex,
): Promise<number> {
  if (last < firstIndex) return 0;
  const from = indexKey(partition, RecordKind.logEntry, firstIndex);
  return database.approximateBytes(from, indexKey(partition, RecordKind.logEntry, last));
}

async function lastStored(database: Database, partition: PartitionId, { firstIndex }: LogStart): Promise<LogIndex> {
  const from = indexKey(partition, RecordKind.logEntry, firstIndex);
  const to = indexKey(partition, RecordKind.logEntry, Number.MAX_SAFE_INTEGER);
  const first = await firstOf(database.scan({ from, to, limit: 1 }));
  if (first === undefined) return (firstIndex - 1) as LogIndex;
  if (first > firstIndex) throw corruptLog(partition, `log entries ${firstIndex} to ${first - 1} are missing`);
  return (await firstOf(database.scan({ from, to, reverse: true, limit: 1 }))) ?? first;
}

async function firstOf(records: AsyncIterable<readonly [Buffer, Buffer]>): Promise<LogIndex | undefined> {
  for await (const [key] of records) return indexOfKey(key);
  return undefined;
}

function corruptLog(partition: PartitionId, problem: string): StorageCorruption {
  return new StorageCorruption(`partition ${partition}: ${problem}`, partition);
}
