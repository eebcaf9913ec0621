/**
 * Sends prebuilt requests over a fixed number of connections. Each connection has at most one request in flight, so no
 * response waits for another. The time that a request waits for a free connection counts as latency.
 */
import { build } from 'hdr-histogram-js';
import { closedLoop } from './closed-loop.js';
import { ConnectionPool, isSuccess } from './connection-pool.js';
import { FixedRate, recordLatency } from './fixed-rate.js';
import { sleep } from './report.js';

export class Flood {
  #targets;
  #pools = [];

  /** Each target is { url, requests: Buffer[] }. Its requests are sent in rotation. */
  constructor(targets) {
    this.#targets = targets;
  }

  /** Opens `connections` to each target. */
  async open(connections) {
    this.#pools = this.#targets.map(({ url }) => new ConnectionPool({ url, connections, lifo: true }));
    await sleep(1000);
  }

  /**
   * Sends `rate` requests a second, to the targets in rotation, and waits for all responses. `responses` maps each
   * status (0 for a lost connection) to a histogram of latencies in µs. Requests scheduled before `fromMs` are not
   * counted.
   */
  async run({ rate, seconds, fromMs = 0 }) {
    const responses = new Map();
    const count = Math.round(rate * seconds);
    let [ended, lateMsMax] = [0, 0];
    const send = (number, dueAt) => {
      const isMeasured = (number * 1000) / rate >= fromMs;
      if (isMeasured) lateMsMax = Math.max(lateMsMax, performance.now() - dueAt);
      this.#send(number, (status) => {
        ended += 1;
        if (!isMeasured) return;
        if (!responses.has(status)) responses.set(status, build());
        recordLatency(responses.get(status), dueAt);
      });
    };
    await new FixedRate({ rate, count, send }).done;
    while (ended < count) await sleep(10);
    return { responses, lateMsMax };
  }

  /** Keeps `connections` to each target busy. Resolves to the 2xx responses per second from `fromMs` on. */
  async closedLoop({ connections, seconds, fromMs }) {
    const numbers = Array.from({ length: connections * this.#targets.length }, (_, caller) => caller);
    const call = async (caller) => {
      const status = await new Promise((resolve) => this.#send(numbers[caller], resolve));
      numbers[caller] += this.#targets.length;
      return isSuccess(status);
    };
    const period = { warmUpSeconds: fromMs / 1000, seconds: seconds - fromMs / 1000 };
    const { histogram } = await closedLoop({ callers: numbers.length, call, ...period });
    return histogram.totalCount / period.seconds;
  }

  close() {
    for (const pool of this.#pools) pool.close();
  }

  #send(number, onResponse) {
    const target = number % this.#targets.length;
    const { requests } = this.#targets[target];
    this.#pools[target].send(requests[Math.floor(number / this.#targets.length) % requests.length], onResponse);
  }
}

/** Returns 0 if there is no histogram. */
export function percentileMs(histogram, percentile) {
  return (histogram?.getValueAtPercentile(percentile) ?? 0) / 1000;
}
