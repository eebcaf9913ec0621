/**
 * Answers linearizable reads once leadership is confirmed and everything committed before them is applied.
 *
 * Safety: a read reports an expired key as absent only after a log entry has passed its time. Otherwise a later leader
 * with a slower clock could return the key again, or a write that was stamped earlier could still find it.
 *
 * Safety: a read waits for the locks on its keys, and a log position waits for or reports them. Their transactions may
 * already be acknowledged, and visible in other partitions.
 */
import { lockedRanges } from '../../../core/kv/key-bounds.ts';
import { ownsKey } from '../../../core/kv/range-record.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { isExpired } from '../../../core/kv/types.ts';
import { lineageOf } from '../lineage.ts';
import type { ReplicaOutcome } from '../outcomes.ts';
import type { PointQuery, WaitingRead } from '../pending.ts';
import { collect, type AtomicReadOptions } from './atomic-reads.ts';
import { removeExpired } from './expired-keys.ts';
import type { LargeValues } from './large-values.ts';
import { RangeChecks, type RangeChecksOptions } from './range-checks.ts';
import { RangeReads, type RangeReadsOptions } from './range-reads.ts';
import { ViewOpener, type ViewOpenerOptions } from './view-opener.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';

export type ReadResponderOptions = RangeReadsOptions &
  RangeChecksOptions &
  ViewOpenerOptions &
  AtomicReadOptions & { readonly largeValues: LargeValues };

export class ReadResponder {
  readonly checks: RangeChecks;
  readonly #options: ReadResponderOptions;
  readonly #ranges: RangeReads;
  readonly #views: ViewOpener;

  constructor(options: ReadResponderOptions) {
    this.#options = options;
    this.checks = new RangeChecks(options);
    this.#ranges = new RangeReads(options, this.checks);
    this.#views = new ViewOpener(options, { checks: this.checks, commitTime: (read) => this.#ranges.commitTime(read) });
  }

  answer(read: WaitingRead<ReplicaOutcome>): void {
    const { query } = read;
    if (query.type === 'key') {
      if (!this.#options.largeValues.areRead) return this.#answerKey(query.key, read);
      return this.#inTurn([query.key], read, () => this.#answerKey(query.key, read));
    }
    if (query.type === 'point') return this.#answerPoint(query, read);
    if (query.type === 'unchanged') return this.checks.answer(query, read);
    if (query.type === 'view') return this.#views.answer(query, read);
    if (query.type === 'collect') {
      return this.#inTurn(anyCommand.keys(query.share), read, () => collect(this.#options, query, read));
    }
    this.#ranges.answer(query, read);
  }

  /** Safety: the read was confirmed, so any later state of a leader that still serves is recent enough. */
  #inTurn(keys: readonly Uint8Array[], read: WaitingRead<ReplicaOutcome>, serve: () => void): void {
    const { largeValues, leads, outcomes, onFailure } = this.#options;
    const turn = largeValues.takeSchedulerTurn(keys, read);
    if (turn === undefined) return serve();
    turn
      .then((detail) => {
        if (!leads()) read.answer(outcomes.notLeader());
        else if (detail === undefined) serve();
        else read.answer(outcomes.overloaded(detail));
      })
      .catch((error: unknown) => {
        onFailure(error);
        read.answer(outcomes.notLeader());
      });
  }

  #answerPoint({ ignoresIntents, reportsLocks, keys }: PointQuery, read: WaitingRead<ReplicaOutcome>): void {
    const { state, outcomes, point, range, locks } = this.#options;
    if (!range().isOpen) return read.answer(outcomes.moved());
    if (isRestoring(state.restoreRecord())) return read.answer(outcomes.restoring());
    const position = () =>
      ({ type: 'point', origin: outcomes.origin(), point: point(), ...lineageOf(range()) }) as const;
    if (ignoresIntents === true) return read.answer(position());
    const table = state.transactions();
    if (reportsLocks === true && table.hasLocks) return read.answer({ ...position(), locked: lockedRanges(table) });
    locks.afterIntents(read, () => read.answer(position()), keys);
  }

  /**
   * The key is read again after its removal, because an earlier entry may have replaced or renewed it. The removal was
   * committed after the read began, so the state is recent enough.
   */
  #answerKey(key: Uint8Array, read: Pick<WaitingRead<ReplicaOutcome>, 'deadlineAt' | 'answer'>): void {
    const { state, now, outcomes, range, locks, largeValues } = this.#options;
    if (!ownsKey(range(), key)) return read.answer(outcomes.moved());
    if (isRestoring(state.restoreRecord())) return read.answer(outcomes.restoring());
    if (state.transactions().isLocked(key)) return locks.whenUnlocked(key, read, () => this.#answerKey(key, read));
    const logTime = now();
    const record = state.get(key);
    largeValues.noteRead(record);
    if (record === undefined || !isExpired(record, logTime)) {
      return read.answer({ type: 'value', origin: outcomes.origin(), record, logTime });
    }
    removeExpired(this.#options, [{ key, ...record }], read.deadlineAt, (failure) => {
      if (failure === undefined) this.#answerKey(key, read);
      else read.answer(failure);
    });
  }
}
