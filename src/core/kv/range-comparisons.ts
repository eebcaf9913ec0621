/** The `unchanged` read, with which a partition's leader compares key ranges with their state at a log position. */
import type { TransactionId } from './intents.ts';
import type { KeyBounds } from './key-bounds.ts';

/** Where a scan found one partition. */
export interface ScanPosition {
  /** The partition's generation. */
  readonly generation: number;
  /** The scan saw every entry up to and including this one. */
  readonly index: number;
  /** The log time at which the first of the returned keys expires, or 0. */
  readonly expiresAt: number;
}

export type ComparedRange = KeyBounds & ScanPosition;

export interface UnchangedQuery {
  readonly type: 'unchanged';
  readonly ranges: readonly ComparedRange[];
  /** The transaction that compares them, if it holds locks. */
  readonly own?: TransactionId | undefined;
}

/**
 * The result of an `unchanged` read. Only the first lets the comparison hold.
 *
 * - `changed`: a key was added, changed, touched or deleted, or has expired.
 * - `locked`: another transaction may be about to write a key.
 * - `contended`: the same, but `own` takes precedence over all such transactions, and may check again.
 * - `too_old`: the log does not reach back to the position, or too much of it follows.
 */
export const verdicts = ['unchanged', 'changed', 'locked', 'contended', 'too_old'] as const;

export type RangeStatus = (typeof verdicts)[number];

/** Why a leader did not append a write with ranges: one has changed, or only a validation under key locks can tell. */
export type RangeRefusal = 'changed' | 'uncertain';
