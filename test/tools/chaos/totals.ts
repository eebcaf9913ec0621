/** Totals over all runs. They can be kept in a file, so that counts accumulate. */
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';

export interface KindTotal {
  readonly count: number;
  /** For each recent fault, the longest write gap that began during it. Enough are kept for percentiles. */
  readonly gapsMs: readonly number[];
  /** Also covers the gaps that are no longer in `gapsMs`. */
  readonly longestGapMs: number;
  /** The same for gaps that began after the fault, as while a node restarts. Missing in files from older versions. */
  readonly afterMs?: readonly number[];
  readonly longestAfterMs?: number;
}

export interface Totals {
  readonly runs: number;
  readonly seconds: number;
  readonly writes: number;
  readonly reads: number;
  readonly unknown: number;
  /** Acknowledged transactions on several keys, and the atomic reads of the bank among them. */
  readonly transactions: number;
  readonly audits: number;
  /** Histories checked, and how many of them were illegal or undecided. */
  readonly histories: number;
  readonly illegal: number;
  readonly undecided: number;
  /** Replica comparisons, and how many of them found a difference. */
  readonly comparisons: number;
  readonly differing: number;
  readonly kinds: Readonly<Record<string, KindTotal>>;
}

export const noTotals: Totals = {
  runs: 0,
  seconds: 0,
  writes: 0,
  reads: 0,
  unknown: 0,
  transactions: 0,
  audits: 0,
  histories: 0,
  illegal: 0,
  undecided: 0,
  comparisons: 0,
  differing: 0,
  kinds: {},
};

const gapsMax = 10_000;

export function added(one: Totals, other: Totals): Totals {
  const kinds: Record<string, KindTotal> = { ...one.kinds };
  for (const [kind, total] of Object.entries(other.kinds)) {
    kinds[kind] = sum(kinds[kind], total);
  }
  return {
    runs: one.runs + other.runs,
    seconds: one.seconds + other.seconds,
    writes: one.writes + other.writes,
    reads: one.reads + other.reads,
    unknown: one.unknown + other.unknown,
    transactions: one.transactions + other.transactions,
    audits: one.audits + other.audits,
    histories: one.histories + other.histories,
    illegal: one.illegal + other.illegal,
    undecided: one.undecided + other.undecided,
    comparisons: one.comparisons + other.comparisons,
    differing: one.differing + other.differing,
    kinds,
  };
}

export function sum(one: KindTotal | undefined, other: KindTotal): KindTotal {
  if (one === undefined) return other;
  return {
    count: one.count + other.count,
    gapsMs: [...one.gapsMs, ...other.gapsMs].slice(-gapsMax),
    longestGapMs: Math.max(one.longestGapMs, other.longestGapMs),
    afterMs: [...(one.afterMs ?? []), ...(other.afterMs ?? [])].slice(-gapsMax),
    longestAfterMs: Math.max(one.longestAfterMs ?? 0, other.longestAfterMs ?? 0),
  };
}

/** Totals are far smaller. Parsing a large file of another kind could exhaust the heap. */
const fileBytesMax = 8 * 1024 * 1024;

/** Returns empty totals if the file does not exist. Throws if it contains anything else. */
export function readTotals(file: string): Totals {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) return noTotals;
  const parsed = stats.size > fileBytesMax ? null : (JSON.parse(readFileSync(file, 'utf8')) as Partial<Totals> | null);
  if (typeof parsed?.runs !== 'number' || typeof parsed.kinds !== 'object') {
    throw new Error(`${file} does not contain totals of earlier runs; choose another file`);
  }
  return { ...noTotals, ...parsed };
}

/** Replaces the file atomically, because a run may be interrupted at any time. */
export function writeTotals(file: string, totals: Totals): void {
  writeFileSync(`${file}.new`, `${JSON.stringify(totals, undefined, 2)}\n`);
  renameSync(`${file}.new`, file);
}
