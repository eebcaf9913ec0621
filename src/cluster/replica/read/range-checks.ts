/**
 * Answers the `unchanged` read once leadership is confirmed. `server/service/transactions/ranges.ts` has the protocol.
 * It is also the first check of a write with ranges (`../write/range-guards.ts`).
 *
 * Safety: it compares log positions. Revisions would miss a touch, and a prepared write, which has the revision of its
 * prepare. Counts or digests would miss an insert that was deleted again. Unknown history never counts as unchanged.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { textHash } from '../../../core/kv/key-hash.ts';
import { ByteReader } from '../../../core/kv/byte-reader.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import { formatTransactionId, type Intent, type TransactionId } from '../../../core/kv/intents.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ComparedRange, UnchangedQuery, RangeStatus } from '../../../core/kv/range-comparisons.ts';
import type { RangeRecord } from '../../../core/kv/range-record.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { StateReader } from '../../../core/kv/types.ts';
import type { ChangeLog, ChangePoint } from '../change-log.ts';
import type { ReplicaLimits } from '../limits.ts';
import { coversRange, type WholeRange } from '../lineage.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import type { Waiting } from '../pending.ts';
import { ChangedKeys, sliceBytes } from './changed-keys.ts';

export interface RangeChecksOptions {
  readonly outcomes: Outcomes;
  readonly state: Pick<StateReader, 'transactions' | 'restoreRecord'>;
  readonly changes: Pick<ChangeLog, 'readKeys'>;
  readonly clock: Clock;
  readonly limits: Pick<ReplicaLimits, 'limitFactor'>;
  /** Log time now, ms. */
  readonly now: () => number;
  /** The applied position. */
  readonly point: () => ChangePoint;
  readonly range: () => RangeRecord;
  /** False once the replica has lost its leadership or stopped. */
  readonly leads: () => boolean;
  readonly onFailure: (error: unknown) => void;
}

/** The lock names with `from` <= name < `to`, as of the entry at `index`. */
interface CheckedNameRange {
  readonly from: string;
  readonly to: string | undefined;
  readonly index: number;
}

interface LogCheck {
  readonly deadlineAt: number;
  /** Default: `checkedBytesMax`. */
  readonly bytesMax?: number;
  /** The removal of an expired key is a change. */
  readonly countsExpiries?: boolean;
}

/** The most log that one check reads, times the limit factor. Its transaction keeps keys locked meanwhile. */
export const checkedBytesMax = 4 * 1024 * 1024;

export class RangeChecks {
  readonly #options: RangeChecksOptions;
  readonly #changed: ChangedKeys;

  constructor(options: RangeChecksOptions) {
    this.#options = options;
    this.#changed = new ChangedKeys(options.changes, options.clock);
  }

  answer(query: UnchangedQuery & WholeRange, read: Waiting<ReplicaOutcome>): void {
    void this.#check(query, read.deadlineAt)
      .catch((error: unknown) => {
        this.#options.onFailure(error);
        return this.#options.outcomes.notLeader();
      })
      .then(read.answer);
  }

  /**
   * Whether the log shows that no key within `bounds` was written, touched or removed between two applied states. The
   * caller checks the locks, and the keys that have expired but are not removed yet.
   */
  async isUnchanged(
    { from, to }: KeyBounds,
    { since, applied }: { readonly since: ChangePoint; readonly applied: ChangePoint },
    limits: Omit<LogCheck, 'countsExpiries'>,
  ): Promise<boolean> {
    if (since.generation !== applied.generation || since.index > applied.index) return false;
    const range = { from: lockName(from), to: to && lockName(to), index: since.index };
    return (await this.#checkLog([range], applied, { ...limits, countsExpiries: true })) === 'unchanged';
  }

  /**
   * Safety: the locks are checked in the turn in which the applied index is noted, and the log is then read that far.
   * In the opposite order, a transaction that finished in between would be in neither.
   */
  async #check(query: UnchangedQuery & WholeRange, deadlineAt: number): Promise<ReplicaOutcome> {
    const { state, now, point, outcomes } = this.#options;
    const { ranges, own } = query;
    if (!coversRange(this.#options.range(), query)) return outcomes.moved();
    if (isRestoring(state.restoreRecord())) return outcomes.restoring();
    const applied = point();
    const respond = (verdict: RangeStatus): ReplicaOutcome => ({
      type: 'point',
      origin: outcomes.origin(),
      point: applied,
      verdict,
    });
    if (ranges.some(({ generation, index }) => generation !== applied.generation || index > applied.index)) {
      return respond('too_old');
    }
    // Safety: this alone finds an expiry, because a sweep can be much later, and also removes keys that the scan
    // omitted. The log does show a touch, so the scan's expiry times are the current ones if the rest passes.
    if (ranges.some(({ expiresAt }) => expiresAt !== 0 && expiresAt <= now())) return respond('changed');
    const names = ranges.map(nameRangeOf);
    const locks = this.#checkLocks(names, own);
    if (locks === 'locked') return respond(locks);
    const history = await this.#checkLog(names, applied, { deadlineAt });
    if (history === undefined) return outcomes.notLeader();
    return respond(history === 'unchanged' ? locks : history);
  }

  /**
   * Never waits: checks are outside the order in which transactions take locks, so waiting could deadlock. A
   * transaction that only reads a key of the ranges does not change them, and is ignored.
   */
  #checkLocks(ranges: readonly CheckedNameRange[], own: TransactionId | undefined): RangeStatus {
    const isCompared = (name: string): boolean => ranges.some((range) => contains(range, name));
    const holders = new Set<Intent>();
    for (const [name, holder] of this.#options.state.transactions().locks()) if (isCompared(name)) holders.add(holder);
    const ownName = own && formatTransactionId(own);
    let verdict: RangeStatus = 'unchanged';
    for (const holder of holders) {
      const name = formatTransactionId(holder.id);
      if (name === ownName || !writtenNames(holder).some(isCompared)) continue;
      // Ids are ordered by their hash, so that no partition's transactions always lose.
      if (ownName === undefined || textHash(name) <= textHash(ownName)) return 'locked';
      verdict = 'contended';
    }
    return verdict;
  }

  /** Yields to the event loop after each slice. Undefined if the replica no longer leads, or the deadline has passed. */
  async #checkLog(
    ranges: readonly CheckedNameRange[],
    applied: ChangePoint,
    { deadlineAt, bytesMax = checkedBytesMax, countsExpiries = false }: LogCheck,
  ): Promise<RangeStatus | undefined> {
    const { clock, leads, limits } = this.#options;
    let [bytes, yieldedAtBytes] = [0, 0];
    for (let index = Math.min(...ranges.map((range) => range.index)) + 1; index <= applied.index; index += 1) {
      if (bytes > bytesMax * limits.limitFactor) return 'too_old';
      // The number of turns stays the same. On a busy node, more of them would outlast the transaction's locks.
      if (bytes - yieldedAtBytes >= sliceBytes * limits.limitFactor) {
        yieldedAtBytes = bytes;
        await sleep(clock, 0);
        if (!leads() || clock.monotonicMs() >= deadlineAt) return undefined;
      }
      const entry = this.#changed.at(applied.generation, index);
      if (entry === undefined) return 'too_old';
      bytes += entry.bytes;
      for (const name of countsExpiries ? [...entry.names, ...entry.expired] : entry.names) {
        for (const range of ranges) if (range.index < index && contains(range, name)) return 'changed';
      }
    }
    return 'unchanged';
  }
}

export function nameRangeOf({ from, to, index }: ComparedRange): CheckedNameRange {
  return { from: lockName(from), to: to && lockName(to), index };
}

export function contains({ from, to }: CheckedNameRange, name: string): boolean {
  return name >= from && (to === undefined || name < to);
}

/** The keys that either branch of the intent writes. */
function writtenNames({ share }: Intent): string[] {
  const { then, otherwise } = anyCommand.read(new ByteReader(share)) as TransactionCommand;
  return [...then, ...otherwise].flatMap(({ type, key }) => (type === 'get' ? [] : [lockName(key)]));
}
