/** The deadline and the backoff of a call that starts over after a conflict: `update` and `transaction`. */
import { performance } from 'node:perf_hooks';
import { onAbort } from './abort.ts';
import type { CallLimits } from './caller.ts';
import { FlotillaError } from './flotilla-error.ts';
import { clientLimits } from './limits.ts';

const backOffMsMax = 1000;

export class ConflictRetries {
  readonly #call: 'update' | 'transaction';
  readonly #limits: CallLimits;
  /** A conflict means that another writer succeeded, so by default conflicts are retried for longer than a request. */
  readonly #totalMs: number;
  readonly #deadlineAtMs: number;
  #attemptAtMs = performance.now();
  #conflicts = 0;

  constructor(call: 'update' | 'transaction', timeoutMs: number | undefined, limits: CallLimits) {
    this.#call = call;
    this.#limits = limits;
    this.#totalMs = timeoutMs ?? clientLimits.timeoutMsMax;
    this.#deadlineAtMs = this.#attemptAtMs + this.#totalMs;
  }

  /** The limits of the next request. Throws once the deadline has passed. */
  limits(timeoutMsMax = this.#limits.timeoutMs): CallLimits {
    const leftMs = Math.round(this.#deadlineAtMs - performance.now());
    if (leftMs >= 1) return { ...this.#limits, timeoutMs: Math.min(leftMs, timeoutMsMax) };
    const detail = `The ${this.#call} did not finish within ${this.#totalMs} ms. Conflicts with other writers: ${this.#conflicts}.`;
    throw new FlotillaError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true });
  }

  /** Full jitter, in units of an attempt's duration: that is how long two writers must stay apart. */
  async backOff(): Promise<void> {
    this.#conflicts += 1;
    const nowMs = performance.now();
    const waitMs = Math.random() * Math.min(backOffMsMax, (nowMs - this.#attemptAtMs) * 2 ** this.#conflicts);
    await pause(Math.min(waitMs, this.#deadlineAtMs - nowMs), this.#limits.signal);
    this.#attemptAtMs = performance.now();
  }

  /** For a write with an unknown outcome. Its own advice, to repeat it with its idempotency key, does not apply here. */
  undecided(cause: FlotillaError): FlotillaError {
    const { code, status, requestId } = cause;
    const detail = `The ${this.#call} failed (${code}), but its write may have been applied, or may still be. It was not rerun.`;
    return new FlotillaError({ code, status, requestId, detail, outcome: 'unknown', retryable: false, cause });
  }
}

/** Ends early on an abort, which the next request then reports. */
function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      stopListening?.();
      resolve();
    };
    const timer = setTimeout(wake, Math.max(0, ms));
    const stopListening = signal && onAbort(signal, wake);
  });
}
