/** Keeps the requests of an application from each waiting out the timeout while the cluster is unavailable. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';

/** How long after a probe has started calls wait for it. A call that fails sooner than this opens no circuit. */
const probeWaitMs = 200;
const probeIntervalMsMin = 1000;

export function isOutage(error: unknown): error is FlotillaError {
  if (!(error instanceof FlotillaError)) return false;
  return ['unreachable', 'deadline_exceeded'].includes(error.code) || error.status === 503 || error.status === 504;
}

/** The error of a call that is given up because an earlier one failed with `cause`. */
export function notSent(cause: FlotillaError): FlotillaError {
  const code = cause.code === 'outcome_unknown' ? 'deadline_exceeded' : cause.code;
  const detail = `The cluster is unavailable, so this call was not sent. An earlier call failed: ${cause.detail}`;
  return new FlotillaError({ code, detail, outcome: 'not_applied', retryable: true, cause });
}

/** Reports a failure that no caller will see. `emitWarning` itself throws for a value that is not an error. */
export function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? error : String(error));
}

/**
 * Opens when a call fails during which no other succeeded, so one unavailable partition does not open it under load.
 * Only calls start probes, so nothing keeps running in an idle process. Calls wait briefly for a new probe, because the
 * outage may have ended long ago.
 */
export class CircuitBreaker {
  readonly #read: (key: string) => Promise<unknown>;
  /** Set while the circuit is open. */
  #failure: FlotillaError | undefined;
  #successes = 0;
  #probe: { readonly startedAtMs: number; readonly waited: Promise<void> } | undefined;

  /** `read` is the probe. It must change nothing, because it may outlast the call that started it. */
  constructor(read: (key: string) => Promise<unknown>) {
    this.#read = read;
  }

  async run<Result>(key: string, call: () => Promise<Result>): Promise<Result> {
    if (this.#failure !== undefined) await this.#waitForProbe(key);
    if (this.#failure !== undefined) throw notSent(this.#failure);
    return this.#observe(call);
  }

  async #observe<Result>(call: () => Promise<Result>): Promise<Result> {
    const [successes, startedAtMs] = [this.#successes, performance.now()];
    try {
      const result = await call();
      this.#successes += 1;
      this.#failure = this.#probe = undefined;
      return result;
    } catch (error) {
      const wasSlow = performance.now() - startedAtMs >= probeWaitMs;
      if (!isOutage(error)) this.#failure = this.#probe = undefined;
      else if (wasSlow && successes === this.#successes) this.#failure = error;
      throw error;
    }
  }

  #waitForProbe(key: string): Promise<void> {
    const nowMs = performance.now();
    if (this.#probe !== undefined && nowMs - this.#probe.startedAtMs < probeIntervalMsMin) return this.#probe.waited;
    const waited = new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, probeWaitMs);
      const end = (): void => {
        clearTimeout(timer);
        resolve();
      };
      this.#observe(() => this.#read(key)).then(end, end);
    });
    this.#probe = { startedAtMs: nowMs, waited };
    return waited;
  }
}
