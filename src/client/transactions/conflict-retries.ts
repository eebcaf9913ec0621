/** The deadline, the turns and the backoff of a call that starts over after a conflict: `update` and `transaction`. */
import { performance } from 'node:perf_hooks';
import { pause } from '../abort.ts';
import type { CallLimits } from '../calls/caller.ts';
import { FlotillaError, undecidedWrite } from '../flotilla-error.ts';
import { isRangeName, quoteName } from './key-names.ts';
import type { KeyTurns, KeyTurnTicket } from './key-turns.ts';
import { clientLimits } from '../limits.ts';

export interface ConflictRetriesOptions {
  readonly call: 'update' | 'transaction';
  /** The application's `timeoutMs`, if it set one. */
  readonly timeoutMs: number | undefined;
  readonly limits: CallLimits;
  readonly keyTurns: KeyTurns;
}

/** Keys and ranges are named as in `key-names.ts`. */
export interface Conflict {
  /** The keys and ranges that the attempt read. */
  readonly read: readonly string[];
  /** Those that are known to have changed, or else all of them. */
  readonly suspects: readonly string[];
  /** The next attempt also takes its turn on these. */
  readonly shared?: readonly string[];
  /** The cluster's error, if it gave one for a locked key. */
  readonly cause?: FlotillaError | undefined;
  /** The cluster could no longer check a scan, so no writer is known to have interfered. */
  readonly markExpired?: true | undefined;
}

const expiredReason =
  'Its scans could no longer be checked, though their keys may be unchanged: too much was written to a partition ' +
  'meanwhile, or it was split or restored. Do slow work before scanning, or read the keys with get.';

const backOffMsMax = 1000;
const slackMsMax = 250;
const keysShownMax = 5;
/**
 * On a range, the waits for this many turns are free. Its queue can take minutes, and a call that loses its turn to
 * another client joins it again at the end.
 */
const rangeTurns = 16;

export class ConflictRetries {
  readonly #options: ConflictRetriesOptions;
  /** A conflict means that another writer succeeded, so by default conflicts are retried for longer than a request. */
  readonly #totalMs: number;
  #deadlineAtMs: number;
  #conflicts = 0;
  #turns = 0;
  /** The conflict to report at the deadline. Undefined until the call has met another writer. */
  #lastConflict: Omit<Conflict, 'read'> | undefined;
  #shortestAttemptMs = Infinity;

  // The current attempt.
  #attemptAtMs = performance.now();
  #ticket: KeyTurnTicket | undefined;
  #waiting: Promise<void> | undefined;
  #isRunning = false;
  #reading = 0;
  #readWithoutTicket: string[] = [];
  /** It queued after reading something that the calls ahead of it write, so a loss says nothing about other clients. */
  #hasQueuedLate = false;
  #written: readonly string[] = [];
  #writeAtMs: number | undefined;

  constructor(options: ConflictRetriesOptions) {
    this.#options = options;
    this.#totalMs = options.timeoutMs ?? clientLimits.timeoutMsMax;
    this.#deadlineAtMs = this.#attemptAtMs + this.#totalMs;
  }

  /** Queues for the keys that are busy. An attempt queues only once, so it never waits while holding a turn. */
  willRead(names: readonly string[]): void {
    if (this.#ticket !== undefined) return;
    const busy = [...new Set(names)].filter((name) => this.#options.keyTurns.isBusy(name));
    if (busy.length === 0) return;
    this.#lastConflict ??= { suspects: busy };
    this.#hasQueuedLate = this.#readWithoutTicket.some((name) => this.#options.keyTurns.isBusy(name));
    this.#waiting = this.#waitForTurn(busy, false);
    // The reads report its failure, if the function gets as far as making one.
    this.#waiting.catch(() => undefined);
  }

  async read<Result>(name: string, send: (limits: CallLimits) => Promise<Result>): Promise<Result> {
    this.willRead([name]);
    if (this.#ticket === undefined) this.#readWithoutTicket.push(name);
    this.#reading += 1;
    try {
      if (this.#waiting !== undefined) await this.#waiting;
      return await send(this.#limits(this.#lastConflict === undefined ? 0 : clientLimits.lateRequestMsMin));
    } finally {
      this.#reading -= 1;
    }
  }

  /** The limits of a request before the next attempt. Throws after the deadline. */
  limitsBeforeAttempt(): CallLimits {
    return this.#limits(0);
  }

  /** Runs the application's function. */
  async run<Result>(run: () => Result | PromiseLike<Result>): Promise<Result> {
    this.#isRunning = true;
    try {
      return await run();
    } finally {
      this.#isRunning = false;
    }
  }

  /**
   * The limits of the attempt's write. `names` are the keys that it has read and now writes. Undefined if another call
   * of this store has the turn on one of them: the attempt has then lost, without a request. Throws after the deadline.
   */
  maybeWrite(names: readonly string[], timeoutMsMax?: number): CallLimits | undefined {
    const { keyTurns } = this.#options;
    const limits = this.#limits(clientLimits.lateRequestMsMin, timeoutMsMax);
    this.#written = names;
    // A read that the function did not await may still be queued.
    if (this.#ticket?.state === 'waiting') keyTurns.leave(this.#ticket);
    if (this.#ticket?.state !== 'holding' && names.length > 0) {
      if (names.some((name) => keyTurns.isBusy(name))) return undefined;
      if (!names.some((name) => keyTurns.hasQueue(name))) this.#ticket = this.#join(names, true, () => undefined);
    }
    this.#writeAtMs = performance.now();
    return limits;
  }

  /** Resolves when the next attempt may start. Throws if that attempt could not finish in time. */
  async retry(conflict: Conflict): Promise<void> {
    const { keyTurns } = this.#options;
    const tookMs = performance.now() - this.#attemptAtMs;
    this.#conflicts += 1;
    this.#lastConflict = conflict;
    this.#shortestAttemptMs = Math.min(this.#shortestAttemptMs, tookMs);
    if (this.#writeAtMs !== undefined && !this.#hasQueuedLate) await this.#backOff(this.#writeAtMs);

    const [lost, written] = [this.#ticket, this.#written];
    // A key that calls only read needs no queue.
    const queued = conflict.read.filter((name) => keyTurns.hasQueue(name));
    const names = [...new Set([...written, ...queued, ...(conflict.shared ?? [])])];
    this.#ticket = this.#waiting = this.#writeAtMs = undefined;
    this.#written = [];
    this.#readWithoutTicket = [];
    this.#hasQueuedLate = false;
    // Joining before leaving keeps a queue, and its count of losses, alive.
    const waiting = this.#waitForTurn(names, true);
    if (lost !== undefined) keyTurns.finish(lost, { tookMs, written, succeeded: false });
    await waiting;
  }

  /** Call it once, however the call ends. */
  end(succeeded: boolean): void {
    const attempt = { tookMs: performance.now() - this.#attemptAtMs, written: this.#written, succeeded };
    if (this.#ticket !== undefined) this.#options.keyTurns.finish(this.#ticket, attempt);
  }

  /** The error to throw for a failed write. A timeout after conflicts is attributed to the conflicts. */
  explained(error: FlotillaError): FlotillaError {
    return this.#conflicts > 0 && error.code === 'deadline_exceeded' ? this.#outOfTime(error) : error;
  }

  undecided(cause: FlotillaError): FlotillaError {
    return undecidedWrite(this.#options.call, cause);
  }

  /** Throws once the deadline has passed. Until then a request gets `timeoutMsMin`, even if that ends later. */
  #limits(timeoutMsMin: number, timeoutMsMax = this.#options.limits.timeoutMs): CallLimits {
    const leftMs = Math.round(this.#deadlineAtMs - performance.now());
    if (leftMs < 1) throw this.#outOfTime();
    const timeoutMs = Math.min(Math.max(leftMs, Math.min(timeoutMsMin, this.#totalMs)), timeoutMsMax);
    return { ...this.#options.limits, timeoutMs };
  }

  /** Exponential, with full jitter. The base is the duration of the write if holding a turn, else of the attempt. */
  #backOff(writeAtMs: number): Promise<void> {
    const nowMs = performance.now();
    const spanMs =
      this.#ticket?.state === 'holding'
        ? 2 * (nowMs - writeAtMs) * 2 ** this.#options.keyTurns.lose(this.#ticket)
        : (nowMs - this.#attemptAtMs) * 2 ** this.#conflicts;
    const waitMs = Math.random() * Math.min(backOffMsMax, spanMs, this.#spareMs());
    return pause(waitMs, this.#options.limits.signal);
  }

  /** Ends early on an abort, which the next request then reports. */
  async #waitForTurn(names: readonly string[], isRetry: boolean): Promise<void> {
    const { keyTurns, limits } = this.#options;
    let wake = (): void => undefined;
    const ticket = names.length === 0 ? undefined : this.#join(names, isRetry, () => wake());
    this.#ticket = ticket;
    // A new call always waits a little, so that a loop of refused calls cannot starve the event loop.
    while (ticket?.state === 'waiting' && limits.signal?.aborted !== true) {
      await pause(this.#spareMs(), limits.signal, (end) => (wake = end));
      if (this.#spareMs() <= 0) break;
    }
    const isLate = this.#spareMs() <= 0 && limits.signal?.aborted !== true;
    if (ticket !== undefined && (isLate || ticket.state === 'waiting')) keyTurns.leave(ticket);
    if (isLate) throw this.#outOfTime();
    if (ticket?.state !== 'ended') this.#turns += 1;
    this.#attemptAtMs = performance.now();
  }

  #join(names: readonly string[], isRetry: boolean, wake: () => void): KeyTurnTicket {
    return this.#options.keyTurns.join({
      names,
      isRetry,
      isInFunction: () => this.#isRunning && this.#reading === 0,
      wake,
    });
  }

  /**
   * How long the call can wait and still finish an attempt. Without a `timeoutMs`, the wait for its first turn does not
   * count while the calls ahead of it succeed, so a burst of any size completes.
   */
  #spareMs(): number {
    let attemptMs = this.#conflicts === 0 ? 0 : this.#shortestAttemptMs;
    for (const queue of this.#ticket?.queues ?? []) {
      attemptMs = Math.max(attemptMs, queue.attemptMs);
      if (this.#options.timeoutMs !== undefined || this.#turns >= (isRangeName(queue.name) ? rangeTurns : 1)) continue;
      this.#deadlineAtMs = Math.max(this.#deadlineAtMs, queue.succeededAtMs + this.#totalMs);
    }
    const neededMs = Math.min(this.#totalMs / 2, 1.5 * attemptMs + Math.min(this.#totalMs / 10, slackMsMax));
    return this.#deadlineAtMs - neededMs - performance.now();
  }

  #outOfTime(cause = this.#lastConflict?.cause): FlotillaError {
    const suspects = [...new Set(this.#lastConflict?.suspects)];
    const keys = suspects.slice(0, keysShownMax).map((name, at) => {
      const kind = isRangeName(name) ? 'the range ' : at === 0 ? 'the key ' : '';
      return kind + quoteName(name);
    });
    const more = suspects.length > keysShownMax ? ` or ${suspects.length - keysShownMax} more` : '';
    const place = keys.length === 0 || cause?.code === 'txn_conflict' ? '' : `, on ${keys.join(' or ')}${more}`;
    const conflicts =
      this.#conflicts === 0 && this.#lastConflict !== undefined
        ? `It was queued behind conflicting calls of this store${place}.`
        : `Conflicts with other writers: ${this.#conflicts}${place}. ${cause?.detail ?? ''}`;
    const reason = this.#lastConflict?.markExpired === true ? expiredReason : conflicts;
    const detail = `The ${this.#options.call} could not finish within ${this.#totalMs} ms. ${reason}`.trimEnd();
    return new FlotillaError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true, cause });
  }
}
