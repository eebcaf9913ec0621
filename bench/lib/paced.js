/** The foreground load of several benchmarks: puts at a fixed rate, measured phase by phase. */
import http from 'node:http';
import { build } from 'hdr-histogram-js';
import { FixedRate, recordLatency } from './fixed-rate.js';
import { randomText } from './report.js';
import { attempt, outcomeOf } from './requests.js';

/** A put that is not acknowledged within this time counts as failed. */
const giveUpMs = 10_000;

/**
 * Latency counts from a put's scheduled time to its first 2xx. It includes connecting, redirects, retries and any delay
 * of this process, whose maximum is reported as `lateMsMax`.
 */
export class PacedLoad {
  #leaders;
  #value;
  #agent = new http.Agent({ keepAlive: true });
  #generator;
  #phase;
  #stopped = false;

  /** Starts at once with `rate` puts a second, to `keys` in rotation. Nothing is measured before `begin`. */
  constructor({ leaders, keys, rate, valueBytes }) {
    this.#leaders = leaders;
    this.#value = randomText(valueBytes);
    this.#generator = new FixedRate({ rate, send: (number, dueAt) => this.#put(keys[number % keys.length], dueAt) });
  }

  /** Counts the puts that are sent from now on in a new phase. */
  begin() {
    this.#phase = { histogram: build(), failed: 0, again: 0, lateMsMax: 0 };
  }

  /** Ends the phase, and resolves to its figures once all its puts have ended. `again` is the number of retries. */
  async end() {
    const phase = this.#phase;
    this.#phase = undefined;
    await this.#generator.drain();
    const { histogram, ...counts } = phase;
    const [p50Ms, p99Ms, p999Ms] = [50, 99, 99.9].map((percent) => histogram.getValueAtPercentile(percent) / 1000);
    return { puts: histogram.totalCount, p50Ms, p99Ms, p999Ms, maxMs: histogram.maxValue / 1000, ...counts };
  }

  async stop() {
    this.#stopped = true;
    await this.#generator.stop();
    this.#agent.destroy();
  }

  async #put(key, dueAt) {
    const phase = this.#phase;
    if (phase !== undefined) phase.lateMsMax = Math.max(phase.lateMsMax, performance.now() - dueAt);
    for (;;) {
      const timeoutMs = dueAt + giveUpMs - performance.now();
      if (timeoutMs <= 0) break;
      const url = `${this.#leaders.urlOf(key)}/v1/kv/${key}`;
      if (outcomeOf(await attempt(this.#agent, 'PUT', url, { body: this.#value, timeoutMs })) === 'done') {
        if (phase !== undefined) recordLatency(phase.histogram, dueAt);
        return;
      }
      if (this.#stopped) return;
      if (phase !== undefined) phase.again += 1;
      await this.#leaders.refresh();
    }
    if (phase !== undefined) phase.failed += 1;
  }
}
