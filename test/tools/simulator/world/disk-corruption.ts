import { unreachable } from '../../../../src/base/assert.ts';
import type { DiskRecords, RecordsCopy } from './disk-records.ts';

/**
 * Corrupts the files of a stopped node. Each kind is certain to be detected, or loses no acknowledged data.
 *
 * - `lostRun`: a flipped bit or lost range in a write-ahead log. Batches before the last vanish, and older versions of
 *   their records reappear. Opening detects the gap in the batch sequence.
 * - `lostTail`: a truncated write-ahead log. In the log database, opening detects that it ends before HIGHWATER, so it
 *   is injected only if HIGHWATER covers the first lost batch. In the state database, the log restores the rest, or
 *   opening detects that the log was compacted since.
 * - `flippedBit`: one bit of a value in a table. Its checksum fails at opening or when the record is read. A real
 *   node's table check would always find it at opening.
 * - `rollBack`: both databases revert to an earlier start, but HIGHWATER and the identity do not. Detected as
 *   `lostTail`.
 * - `stateRollBack`: only the state database reverts. This acts like a lost tail of that database.
 */
export const corruptionKinds = ['lostRun', 'lostTail', 'flippedBit', 'rollBack', 'stateRollBack'] as const;
export type CorruptionKind = (typeof corruptionKinds)[number];

export interface CorruptionTarget {
  readonly log: DiskRecords;
  readonly state: DiskRecords;
  /** The newest log batch that HIGHWATER names; 0 for none. */
  readonly marked: number;
  readonly copies: { readonly log: RecordsCopy; readonly state: RecordsCopy } | undefined;
  readonly random: () => number;
}

const flipAttempts = 16;

/** Describes the loss, or returns undefined if no loss of this kind would be certain to be detected. */
export function corruptRecords(kind: CorruptionKind, target: CorruptionTarget): string | undefined {
  const { log, state, copies, random } = target;
  const drawn = random() < 0.5 ? [log, state] : [state, log];
  switch (kind) {
    case 'lostRun':
      return firstLoss(drawn, (records) => loseRun(records, random));
    case 'lostTail':
      return firstLoss(drawn, (records) => loseTail(records, records === log ? target.marked : Infinity, random));
    case 'flippedBit':
      return firstLoss(drawn, (records) => flipBit(records, random));
    case 'rollBack': {
      if (copies === undefined || copies.log.batches >= target.marked) return undefined;
      state.restore(copies.state);
      return rollBack(log, copies.log);
    }
    case 'stateRollBack': {
      if (copies === undefined || copies.state.batches >= state.batches()) return undefined;
      return rollBack(state, copies.state);
    }
    default:
      return unreachable(kind);
  }
}

function firstLoss(
  drawn: readonly DiskRecords[],
  corrupt: (records: DiskRecords) => string | undefined,
): string | undefined {
  for (const records of drawn) {
    const lost = corrupt(records);
    if (lost !== undefined) return lost;
  }
  return undefined;
}

function loseRun(records: DiskRecords, random: () => number): string | undefined {
  const logged = records.batchesLogged();
  if (logged < 2) return undefined;
  const from = randomInteger(0, logged - 2, random);
  const end = randomInteger(from + 1, logged - 1, random);
  return lose(records, from, end);
}

/** The first lost batch has a sequence number of at most `knownUpTo`. */
function loseTail(records: DiskRecords, knownUpTo: number, random: () => number): string | undefined {
  const logged = records.batchesLogged();
  const flushed = records.batches() - logged;
  const fromMax = Math.min(logged, knownUpTo - flushed) - 1;
  if (fromMax < 0) return undefined;
  return lose(records, randomInteger(0, fromMax, random), logged);
}

function lose(records: DiskRecords, from: number, end: number): string {
  const before = records.batches() - records.batchesLogged();
  records.lose(from, end);
  return `${records.name} batches ${before + from + 1} to ${before + end}`;
}

function flipBit(records: DiskRecords, random: () => number): string | undefined {
  const keys = records.sortedKeys();
  for (let attempt = 0; attempt < flipAttempts && keys.length > 0; attempt += 1) {
    const key = keys[randomInteger(0, keys.length - 1, random)] as string;
    if (!records.flip(key, randomInteger(0, 2 ** 31, random))) continue;
    return `a bit of the ${records.name}'s record ${Buffer.from(key, 'latin1').toString('hex')}`;
  }
  return undefined;
}

function rollBack(records: DiskRecords, copy: RecordsCopy): string {
  const batches = records.batches();
  records.restore(copy);
  return `${records.name} batches ${copy.batches + 1} to ${batches}`;
}

/** In [min, max]. */
function randomInteger(min: number, max: number, random: () => number): number {
  return min + Math.floor(random() * (max - min + 1));
}
