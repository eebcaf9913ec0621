/**
 * Folds a base and its increments into an ordinary backup of the last increment's instant. The increments go into
 * `NewestRecords`. The result is the base without the keys that they name, followed by their own.
 *
 * Safety: an increment does not name the keys that have merely expired. A TTL therefore counts on the log clock of its
 * key's partition, as it does in the store. By wall clocks, a key would expire early after downtime or a clock change.
 */
import type { BackupHeader, BackupRecord } from '../../api/backup/format.ts';
import { decodePosition, fits, logTimesAt, stepsBack, type Position } from '../../api/backup/position.ts';
import { writeBackup } from '../../api/backup/writer.ts';
import { asBuffer } from '../../base/bytes.ts';
import { NewestRecords, type TimedRecord } from './newest-records.ts';

export interface FoldedFile {
  readonly header: BackupHeader;
  readonly position: Position;
  readonly batches: AsyncIterable<readonly BackupRecord[]> | Iterable<readonly BackupRecord[]>;
  close(): Promise<void>;
  /** The error to throw if this increment does not continue the file before it. */
  misfit(): Error;
}

export interface FoldOptions {
  /** It is opened after the increments are read, so that its download does not stall. */
  readonly base: () => Promise<FoldedFile>;
  readonly increments: AsyncIterable<FoldedFile>;
  /** For temporary files. It must be empty, and the caller deletes it. */
  readonly directory: string;
  /** Omits all other keys. */
  readonly prefixes?: readonly Uint8Array[] | undefined;
  /** Replaces fields of the last file's header. */
  readonly header?: Partial<BackupHeader>;
  readonly idle?: IdleTime | undefined;
}

/** A time after the last file during which no key was written, but TTLs ran. */
export interface IdleTime {
  readonly untilMs: number;
  /** A cut at or after that time. */
  readonly next: Position;
}

/** Yields the bytes of the backup. If any file is not intact, it throws, and the output has no trailer. */
export async function* fold(options: FoldOptions): AsyncGenerator<Buffer, void, undefined> {
  const newest = await NewestRecords.open(options.directory);
  let base: FoldedFile | undefined;
  try {
    let first: FoldedFile | undefined;
    let last: FoldedFile | undefined;
    for await (const increment of options.increments) {
      try {
        if (last !== undefined) checkFit(last, increment);
        for await (const records of timed(increment, options.prefixes)) await newest.add(records);
      } finally {
        await increment.close();
      }
      first ??= increment;
      last = increment;
    }
    await newest.flush();
    base = await options.base();
    if (first !== undefined) checkFit(base, first);
    const batches = merged(timed(base, options.prefixes), newest, afterIdleTime((last ?? base).position, options.idle));
    yield* writeBackup({ header: { ...wholeHeader((last ?? base).header, options), ...options.header }, batches });
  } finally {
    await base?.close();
    await newest.close();
  }
}

/** Whether the increment can be applied to the point before it. */
export function continues(previous: Position, { header, position }: Pick<FoldedFile, 'header' | 'position'>): boolean {
  const since = decodePosition(header.since ?? '');
  if (since === undefined || !fits(previous, { since, until: position })) return false;
  // The store has checked the log times only from `since` on. A later point may lack a key that is live again.
  return !stepsBack(previous, since) || !stepsBack(previous, position);
}

export function hasPrefix(key: Uint8Array, prefix: Uint8Array | undefined): boolean {
  return prefix === undefined || asBuffer(prefix).equals(key.subarray(0, prefix.length));
}

/** Log time stops during downtime. That is taken to have come first, so that no key expires early. */
function afterIdleTime(position: Position, idle: IdleTime | undefined): Position {
  if (idle === undefined) return position;
  const { untilMs, next } = idle;
  const nextLogTimes = new Map(next.marks.map(({ partition, logTime }) => [partition, logTime]));
  const marks = position.marks.map((mark) => {
    const countedBack = (nextLogTimes.get(mark.partition) ?? 0) - (next.takenAtMs - untilMs);
    const countedOn = mark.logTime + (untilMs - position.takenAtMs);
    return { ...mark, logTime: Math.max(mark.logTime, Math.min(countedBack, countedOn)) };
  });
  return { ...position, marks };
}

function checkFit(previous: FoldedFile, increment: FoldedFile): void {
  if (!continues(previous.position, increment)) throw increment.misfit();
}

async function* timed(file: FoldedFile, prefixes: FoldOptions['prefixes']): AsyncGenerator<readonly TimedRecord[]> {
  const logTimeOf = logTimesAt(file.position);
  for await (const records of file.batches) {
    yield records
      .filter(({ key }) => prefixes?.some((prefix) => hasPrefix(key, prefix)) ?? true)
      .map((record) => (record.ttlMs === 0 ? record : { ...record, ttlMs: logTimeOf(record.key) + record.ttlMs }));
  }
}

async function* merged(
  base: AsyncIterable<readonly TimedRecord[]>,
  newest: NewestRecords,
  end: Position,
): AsyncGenerator<readonly BackupRecord[]> {
  const logTimeOf = logTimesAt(end);
  const live = (records: readonly TimedRecord[]): readonly BackupRecord[] =>
    records
      .filter(({ key, ttlMs: expiresAt }) => expiresAt === 0 || expiresAt > logTimeOf(key))
      .map((record) => (record.ttlMs === 0 ? record : { ...record, ttlMs: record.ttlMs - logTimeOf(record.key) }));
  for await (const records of base) yield live(await newest.unnamed(records));
  for await (const records of newest.records()) yield live(records);
}

/** A part of the keys has no position, because no increment may be applied to it. */
function wholeHeader(last: BackupHeader, { prefixes }: FoldOptions): BackupHeader {
  const { since: _since, archive: _archive, position, ...header } = last;
  return prefixes === undefined && position !== undefined ? { ...header, position } : header;
}
