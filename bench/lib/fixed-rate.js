/** The fixed-rate (open-loop) load generator: requests start on schedule, however long the responses take. */
import { sleep } from './report.js';

export class FixedRate {
  /** Resolves when the last request has been sent and all promises that `send` returned have resolved. */
  done;
  #stopped = false;
  #inFlight = new Set();

  /**
   * Starts at once, and calls `send(number, dueAt)` `rate` times a second, `count` times or until `stop`. `dueAt` is
   * the scheduled time. Measure latency from it, so that a stall counts against every request that it delays.
   * `wait(ms)` pauses until the next request is due.
   */
  constructor({ rate, count = Infinity, send, wait = sleep }) {
    this.done = this.#run({ intervalMs: 1000 / rate, count, send, wait });
  }

  /** Waits for the requests that are in flight now. */
  async drain() {
    await Promise.all(this.#inFlight);
  }

  stop() {
    this.#stopped = true;
    return this.done;
  }

  async #run({ intervalMs, count, send, wait }) {
    const startedAt = performance.now();
    const dueAt = (number) => startedAt + number * intervalMs;
    for (let sent = 0; sent < count && !this.#stopped;) {
      for (const now = performance.now(); sent < count && dueAt(sent) <= now; sent += 1) {
        const request = send(sent, dueAt(sent));
        if (request === undefined) continue;
        this.#inFlight.add(request);
        void request.then(() => this.#inFlight.delete(request));
      }
      if (sent < count) await wait(Math.max(0, dueAt(sent) - performance.now()));
    }
    await this.drain();
  }
}

/** Records the time since `dueAt`, in µs. */
export function recordLatency(histogram, dueAt, now = performance.now()) {
  histogram.recordValue(Math.max(1, Math.round((now - dueAt) * 1000)));
}
