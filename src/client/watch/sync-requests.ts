/**
 * The calls of `mirror.sync` that wait.
 *
 * A stream that is already open cannot show that it has a write which was acknowledged just now: its next bookmark may
 * come from a round that began earlier. A new stream can, because its node asks the leaders when it starts. So a call
 * makes the watch reconnect, and the calls that arrive meanwhile share the next stream.
 */
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { abortedRefusal, onAbort } from '../abort.ts';
import { FlotillaError } from '../flotilla-error.ts';

export class SyncRequests {
  /** By the number of the call, in ascending order. */
  readonly #waiting = new Map<number, (error?: Error) => void>();
  #calls = 0;
  /** The calls that the last confirmed stream has covered. */
  #confirmedCalls = 0;
  #stream: { readonly covers: number; readonly reconnect: () => void } | undefined;

  /** The number of calls so far. A stream that is requested now covers them. */
  get calls(): number {
    return this.#calls;
  }

  wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (signal?.aborted === true) return Promise.reject(new FlotillaError(abortedRefusal(signal)));
    this.#calls += 1;
    const call = this.#calls;
    return new Promise((resolve, reject) => {
      const settle = (error?: Error): void => {
        clearTimeout(timer);
        stopListening?.();
        this.#waiting.delete(call);
        if (error === undefined) resolve();
        else reject(error);
      };
      const timer = setTimeout(() => settle(tooLate(timeoutMs)), timeoutMs);
      const stopListening = signal && onAbort(signal, () => settle(new FlotillaError(abortedRefusal(signal))));
      this.#waiting.set(call, settle);
      this.#maybeReconnect();
    });
  }

  /** The watch reads a stream that was requested after `covers` calls. */
  follow(covers: number, reconnect: () => void): void {
    this.#stream = { covers, reconnect };
    this.#maybeReconnect();
  }

  /** The mirror has every write that was acknowledged before its stream was requested. */
  confirm(): void {
    this.#confirmedCalls = this.#stream?.covers ?? 0;
    for (const [call, settle] of this.#waiting) if (call <= this.#confirmedCalls) settle();
    this.#maybeReconnect();
  }

  fail(error: Error): void {
    for (const settle of this.#waiting.values()) settle(error);
  }

  /**
   * A stream that covers new calls stays until it has caught up, even if those calls give up. Otherwise constant calls
   * with a short timeout would keep the mirror from reading.
   */
  #maybeReconnect(): void {
    if (this.#waiting.size > 0 && this.#stream?.covers === this.#confirmedCalls) this.#stream.reconnect();
  }
}

function tooLate(timeoutMs: number): FlotillaError {
  const detail = `The mirror did not catch up within ${timeoutMs} ms. Check the cluster, or raise timeoutMs.`;
  return new FlotillaError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true });
}
