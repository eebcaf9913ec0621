/** Logs who is being refused. A flood is refused thousands of times a second, so each owner gets a line only now and then. */
import type { Logger } from '../../../base/logger.ts';

const intervalMs = 10_000;
const ownersPerIntervalMax = 20;

export class RefusedRequests {
  readonly #logger: Logger;
  readonly #logged = new Set<string>();
  #intervalEndMs = -Infinity;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** `fields` runs only if a line is due. */
  log(owner: string, nowMs: number, fields: () => object): void {
    if (nowMs >= this.#intervalEndMs) {
      this.#logged.clear();
      this.#intervalEndMs = nowMs + intervalMs;
    }
    if (this.#logged.has(owner) || this.#logged.size === ownersPerIntervalMax) return;
    this.#logged.add(owner);
    this.#logger.warn(fields(), 'request refused at a limit');
  }
}
