/**
 * Checks that idempotent retries lose and duplicate no writes while leaders are killed.
 *
 *   npm run bench -- increments [--increments 5000] [--seconds 60] [--kill-every 2] [--counters 6] [--workers 12]
 *       [--timeout-ms 30000] [--settings JSON] [--out FILE]
 *
 * Workers increment counters by compare-and-set through the client library, and retry unknown outcomes with the same
 * idempotency key. Every --kill-every seconds the node that leads the most counters is killed and restarted. At the
 * end each counter must equal its number of acknowledged increments.
 */
import { connect, FlotillaError } from '../dist/client/connect.js';
import { closedLoop } from './lib/closed-loop.js';
import { Killer } from './lib/killer.js';
import { keysIn, partitionsWithLeaders } from './lib/partitions.js';
import { parseFlags, sleep, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

export async function increments(args) {
  const flags = parseFlags(args, {
    increments: 5000,
    seconds: 60,
    'kill-every': 2,
    counters: 6,
    workers: 12,
    'timeout-ms': 30_000,
    settings: '{}',
  });
  const { cluster, close } = await startFlotilla({ partitions: flags.counters, settings: JSON.parse(flags.settings) });
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: flags['timeout-ms'] },
  );
  try {
    const partitions = await partitionsWithLeaders(cluster);
    const keys = partitions.map(({ id }) => keysIn(partitions, [id], { count: 1, prefix: 'counter' })[0]);
    const run = new Run(store, keys, flags);
    const killer = new Killer(cluster, keys, flags['kill-every'] * 1000);
    killer.start();
    await run.done();
    await killer.stop();
    const told = [...run.acknowledged.values()].reduce((sum, count) => sum + count, 0);
    const wrong = [];
    for (const key of keys) {
      const found = Number((await store.get(key))?.text() ?? 0);
      if (found !== run.acknowledged.get(key)) wrong.push(`${key} is ${found}, expected ${run.acknowledged.get(key)}`);
    }
    const summary = { told, wrong, kills: killer.kills, seconds: run.seconds, ...run.counts };
    console.log(
      `${told} increments in ${run.seconds.toFixed(1)} s, ${killer.kills} kills\n` +
        `  the longest took ${run.counts.longestMs.toFixed(0)} ms; ${run.counts.conflicts} compare-and-set conflicts\n` +
        `  retries after an unknown outcome: ${run.counts.unknown}, excluding the client library's own\n` +
        `  ${wrong.length === 0 ? 'none lost, none duplicated' : `WRONG: ${wrong.join('; ')}`}`,
    );
    writeReport(flags, { summary });
    if (wrong.length > 0) process.exitCode = 1;
  } finally {
    await store.close();
    await close();
  }
}

class Run {
  acknowledged = new Map();
  seconds = 0;
  counts = { conflicts: 0, unknown: 0, longestMs: 0 };
  #store;
  #keys;
  #flags;
  #begun = 0;

  constructor(store, keys, flags) {
    this.#store = store;
    this.#keys = keys;
    this.#flags = flags;
    for (const key of keys) this.acknowledged.set(key, 0);
  }

  async done() {
    const startedAt = performance.now();
    const call = async (number) => {
      const dueAt = startedAt + (this.#begun / this.#flags.increments) * this.#flags.seconds * 1000;
      const key = this.#keys[(this.#begun + number) % this.#keys.length];
      this.#begun += 1;
      await sleep(dueAt - performance.now());
      const begunAt = performance.now();
      while (!(await this.#increment(key)));
      this.counts.longestMs = Math.max(this.counts.longestMs, performance.now() - begunAt);
      this.acknowledged.set(key, this.acknowledged.get(key) + 1);
    };
    const isDone = () => this.#begun >= this.#flags.increments;
    this.seconds = (await closedLoop({ callers: this.#flags.workers, call, isDone })).seconds;
  }

  /** Returns false on a compare-and-set conflict. */
  async #increment(key) {
    const entry = await this.#read(key);
    const value = String(Number(entry?.text() ?? 0) + 1);
    const condition = entry === undefined ? { ifNoneMatch: '*' } : { ifMatch: entry.etag };
    let again = {};
    for (;;) {
      try {
        await this.#store.set(key, value, { ...condition, ...again });
        return true;
      } catch (error) {
        if (!(error instanceof FlotillaError)) throw error;
        if (error.code === 'precondition_failed') {
          this.counts.conflicts += 1;
          return false;
        }
        if (!error.retryable && error.outcome !== 'unknown') throw error;
        this.counts.unknown += error.outcome === 'unknown' ? 1 : 0;
        again = { idempotencyKey: error.idempotencyKey };
      }
    }
  }

  async #read(key) {
    for (;;) {
      try {
        return await this.#store.get(key);
      } catch (error) {
        if (!(error instanceof FlotillaError) || !error.retryable) throw error;
      }
    }
  }
}
