/** Applies the `timeoutMs` and the `signal` of a call to all its requests and waits together. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { abortedRefusal, onAbort } from '../../client/abort.ts';
import type { CallOptions } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { clientLimits } from '../../client/limits.ts';
import { refusal } from './errors.ts';

/** Its errors have the outcome `not_applied`, so use it only until the call has sent a write. */
export class Deadline {
  readonly call: CallOptions;
  readonly #atMs: number;
  readonly #signal: AbortSignal | undefined;

  /** An invalid option sets no limit here. It goes on to the store, which refuses it. */
  constructor(call: CallOptions) {
    const { timeoutMs, signal } = call;
    const hasTimeout = typeof timeoutMs === 'number' && timeoutMs >= 1 && timeoutMs <= clientLimits.timeoutMsMax;
    this.call = call;
    this.#atMs = hasTimeout ? performance.now() + timeoutMs : Infinity;
    this.#signal = 'addEventListener' in Object(signal) ? signal : undefined;
  }

  get isUnlimited(): boolean {
    return this.#atMs === Infinity && this.#signal === undefined;
  }

  /** Infinity without a `timeoutMs`. Each request then has the store's timeout. */
  get leftMs(): number {
    return this.#atMs - performance.now();
  }

  /** The options of the next request. Throws if no time is left. */
  rest(): CallOptions {
    const { leftMs } = this;
    if (leftMs === Infinity) return this.call;
    if (leftMs <= 0) throw this.exceeded();
    return { ...this.call, timeoutMs: Math.max(1, Math.round(leftMs)) };
  }

  /** Stops waiting at the deadline or on an abort. The work goes on, so it must change nothing. */
  wait<Result>(work: Promise<Result>): Promise<Result> {
    if (this.isUnlimited) return work;
    return new Promise((resolve, reject) => {
      work.finally(this.onEnd(reject)).then(resolve, reject);
    });
  }

  /** Calls `fail` once, at the deadline or on an abort, unless the returned function was called first. */
  onEnd(fail: (error: FlotillaError) => void): () => void {
    const signal = this.#signal;
    const stop = (): void => {
      clearTimeout(timer);
      stopListening?.();
    };
    const end = (): void => {
      stop();
      fail(signal?.aborted === true ? new FlotillaError(abortedRefusal(signal)) : this.exceeded());
    };
    const timer = this.#atMs === Infinity ? undefined : setTimeout(end, Math.max(1, this.leftMs));
    const stopListening = signal && onAbort(signal, end);
    if (signal?.aborted === true) end();
    return stop;
  }

  exceeded(): FlotillaError {
    const detail = `The call could not finish within ${this.call.timeoutMs} ms, and has changed nothing.`;
    return refusal('deadline_exceeded', detail, { retryable: true });
  }
}
