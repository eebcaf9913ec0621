/** Reports a failure that the client keeps retrying in the background, so that no call would show it. */
import { performance } from 'node:perf_hooks';

const intervalMs = 60_000;

/** A store's watches or leases fail together, so they share one warning. */
export class RetryWarning {
  readonly #code: string;
  #quietUntilMs = -Infinity;

  constructor(code: string) {
    this.#code = code;
  }

  maybeEmit(message: string): void {
    if (performance.now() < this.#quietUntilMs) return;
    this.#quietUntilMs = performance.now() + intervalMs;
    process.emitWarning(message, { type: 'FlotillaWarning', code: this.#code });
  }
}
