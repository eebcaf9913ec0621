/** Writes at a fixed rate to all partitions in rotation. Reports the outcomes and the longest gap of each phase. */
import { build } from 'hdr-histogram-js';
import { FixedRate, recordLatency } from './fixed-rate.js';
import { KeyClient } from './key-client.js';
import { WriteRecord } from './write-record.js';

/** How many unacknowledged writes of a phase are kept and printed as samples. */
const [samplesMax, samplesPrinted] = [20, 3];

/**
 * Every fifth write goes to a key that is also read and whose history is recorded. Each other write goes to a new key.
 * The load starts at once. Only writes within a phase are counted, but all are verified.
 */
export class WriteLoad {
  #client;
  #ids;
  #record;
  #generator;
  #lastDone;
  #phase;

  /** `urls()` returns the nodes that may currently be contacted. `partitions` is from `partitionsWithLeaders`. */
  constructor({ urls, partitions, rate, valueBytes }) {
    this.#client = new KeyClient(urls);
    this.#ids = partitions.map(({ id }) => id);
    this.#record = new WriteRecord(partitions, valueBytes);
    this.#lastDone = new Map(this.#ids.map((id) => [id, performance.now()]));
    this.#generator = new FixedRate({ rate, send: (number, dueAt) => this.#send(number, dueAt) });
  }

  begin() {
    this.#phase = {
      startedAt: performance.now(),
      histogram: build(),
      counts: { done: 0, not_applied: 0, unknown: 0 },
      again: 0,
      lateMsMax: 0,
      gaps: new Map(this.#ids.map((id) => [id, 0])),
      samples: [],
    };
  }

  /** Ends the phase, and resolves once all its writes have ended. A gap may have begun before the phase. */
  async end() {
    const phase = this.#phase;
    this.#phase = undefined;
    const endedAt = performance.now();
    for (const id of this.#ids) this.#widenGap(phase, id, endedAt);
    await this.#generator.drain();
    const { histogram, counts, again, lateMsMax, samples } = phase;
    const [partition, gapMs] = [...phase.gaps].toSorted((a, b) => b[1] - a[1])[0];
    return {
      seconds: (endedAt - phase.startedAt) / 1000,
      ...{ gapMs, partition, counts, again, lateMsMax, samples },
      p50Ms: histogram.getValueAtPercentile(50) / 1000,
      p99Ms: histogram.getValueAtPercentile(99) / 1000,
      maxMs: histogram.maxValue / 1000,
    };
  }

  async stop() {
    await this.#generator.stop();
    this.#client.close();
  }

  /** Reads back every acknowledged write and checks the history. Call it after `stop`. */
  async verify(urls) {
    const client = new KeyClient(urls);
    try {
      return await this.#record.verify(client);
    } finally {
      client.close();
    }
  }

  #send(number, dueAt) {
    const partition = this.#ids[number % this.#ids.length];
    const phase = this.#phase;
    if (phase !== undefined) phase.lateMsMax = Math.max(phase.lateMsMax, performance.now() - dueAt);
    const count = (result) => this.#count(phase, partition, dueAt, result);
    if (number % 5 !== 0) return this.#record.putOnce(this.#client, partition).then(count);
    const key = this.#record.keyToRepeat(partition);
    return Promise.all([this.#record.put(this.#client, key).then(count), this.#record.get(this.#client, key)]);
  }

  #count(phase, partition, dueAt, { outcome, response, again }) {
    const now = performance.now();
    if (outcome === 'done') {
      this.#widenGap(this.#phase, partition, now);
      this.#lastDone.set(partition, now);
    }
    if (phase === undefined) return;
    phase.counts[outcome] += 1;
    phase.again += again;
    if (outcome === 'done') recordLatency(phase.histogram, dueAt, now);
    else if (phase.samples.length < samplesMax) {
      const detail = response.type === 'answered' ? `${response.status} ${response.body}` : response.error.message;
      phase.samples.push({ partition, outcome, sentMs: dueAt - phase.startedAt, tookMs: now - dueAt, detail });
    }
  }

  #widenGap(phase, partition, now) {
    phase?.gaps.set(partition, Math.max(phase.gaps.get(partition), now - this.#lastDone.get(partition)));
  }
}

/** Checks the result of `verify`: no acknowledged write is lost, and the history is proven linearizable. */
export function checkVerdict(bars, { acknowledged, lost, unread, history }) {
  bars.check(`lost writes out of ${acknowledged} acknowledged`, lost.length, 0);
  bars.check('keys that could not be read', unread.length, 0);
  const about = `${history.operations} operations on ${history.keys} keys`;
  bars.check(`not linearizable: ${about}`, history.type === 'linearizable' ? 0 : 1, 0);
  if (history.words !== undefined) console.log(`\nhistory: ${history.type}\n  ${history.words.join('\n  ')}`);
}

/** Prints the first unacknowledged writes of each phase. */
export function printSamples(phases) {
  for (const { name, samples } of phases) {
    for (const sample of samples.slice(0, samplesPrinted)) console.log(`  ${name}: ${JSON.stringify(sample)}`);
  }
}
