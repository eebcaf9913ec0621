/**
 * Checks watch delivery while leaders are killed, and measures the memory of idle watchers.
 *
 *   npm run bench -- watch [--rate 500] [--seconds 60] [--kill-every 2] [--watchers 6] [--idle-watchers 1000]
 *       [--partitions 12] [--settings JSON] [--out FILE]
 *
 * Writers put new keys at a fixed rate; one in ten expires after two seconds and one in ten is deleted. Watchers are
 * spread over the nodes. Each must receive every acknowledged write and every expiry exactly once, in revision order
 * per key. Then --idle-watchers watches are opened on one node and the growth of its anonymous memory is reported.
 */
import http from 'node:http';
import { connect, FlotillaError } from '../dist/client/connect.js';
import { closedLoop } from './lib/closed-loop.js';
import { FixedRate } from './lib/fixed-rate.js';
import { Killer } from './lib/killer.js';
import { keysIn, partitionsWithLeaders } from './lib/partitions.js';
import { residentMemoryMiB } from './lib/processes.js';
import { Bars, parseFlags, sleep, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const bars = { wrong: 0, idleMiB: 50 };
const ttlSeconds = 2;
const oneIn = 10;
const deliveredWithinMs = 60_000;
/** Time for V8 to collect the garbage from opening the watches. */
const idleRestMs = 30_000;
/** The node may have just restarted, and its heap grows by some 50 MiB under any first load. */
const warmUp = { seconds: 30, writers: 16, keys: 1000 };

export async function watch(args) {
  const flags = parseFlags(args, {
    rate: 500,
    seconds: 60,
    'kill-every': 2,
    watchers: 6,
    'idle-watchers': 1000,
    partitions: 12,
    settings: '{}',
  });
  const { cluster, close } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
  });
  const urls = cluster.nodes.map(({ url }) => url);
  const store = connect(urls, { timeoutMs: 30_000 });
  const stores = Array.from({ length: flags.watchers }, (_, at) => connect(rotated(urls, at)));
  const summary = new Bars();
  try {
    const partitions = await partitionsWithLeaders(cluster);
    const watchers = stores.map((one) => new Watcher(one));
    for (const watcher of watchers) await watcher.begun;
    const killer = new Killer(
      cluster,
      partitions.map(({ id }) => keysIn(partitions, [id], { count: 1, prefix: 'killed' })[0]),
      flags['kill-every'] * 1000,
    );
    const writes = new Writes(store, flags);
    killer.start();
    await writes.run();
    await killer.stop();
    await untilDelivered(watchers, writes);
    const wrong = watchers.flatMap((watcher, at) => watcher.wrong(writes).map((what) => `watcher ${at}: ${what}`));
    console.log(
      `${writes.made.length} writes acknowledged in ${flags.seconds} s, ${writes.expiring.size} with a TTL, ${killer.kills} kills\n` +
        `${watchers.length} watchers received ${watchers.map(({ events }) => events.length).join(', ')} changes`,
    );
    for (const what of wrong.slice(0, 20)) console.log(`  WRONG: ${what}`);
    summary.check('missing, duplicate or out-of-order events', wrong.length, bars.wrong);
    for (const watcher of watchers) await watcher.stop();
    if (flags['idle-watchers'] > 0) {
      await keepBusy(store);
      const mib = await idleMiB(cluster.nodes[0], flags['idle-watchers']);
      summary.check(`memory for ${flags['idle-watchers']} idle watchers`, mib, bars.idleMiB, ' MiB');
    }
    writeReport(flags, { summary: summary.results, kills: killer.kills, writes: writes.made.length });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const one of [store, ...stores]) await one.close();
    await close();
  }
}

function rotated(urls, by) {
  return urls.map((_, at) => urls[(at + by) % urls.length]);
}

/** Writes new keys at a fixed rate. `made` lists the acknowledged writes as `type key revision`. */
class Writes {
  made = [];
  expiring = new Set();
  #store;
  #flags;

  constructor(store, flags) {
    this.#store = store;
    this.#flags = flags;
  }

  async run() {
    const { rate, seconds } = this.#flags;
    await new FixedRate({ rate, count: rate * seconds, send: (number) => this.#write(number) }).done;
  }

  async #write(number) {
    const key = `watched/${number}`;
    const expires = number % oneIn === 1;
    const put = await this.#withRetries((again) =>
      this.#store.set(key, `value ${number}`, { ...(expires ? { ttl: `${ttlSeconds}s` } : {}), ...again }),
    );
    this.made.push(`put ${key} ${put.revision}`);
    if (expires) this.expiring.add(key);
    if (number % oneIn !== 2) return;
    const removed = await this.#withRetries((again) => this.#store.delete(key, again));
    this.made.push(`delete ${key} ${removed.revision}`);
  }

  /** Retries with the same idempotency key until the outcome is known. */
  async #withRetries(write) {
    let again = {};
    for (;;) {
      try {
        return await write(again);
      } catch (error) {
        if (!(error instanceof FlotillaError) || (!error.retryable && error.outcome !== 'unknown')) throw error;
        again = { idempotencyKey: error.idempotencyKey };
      }
    }
  }
}

class Watcher {
  /** The events as `type key revision`, in order of arrival. */
  events = [];
  begun;
  #stop = new globalThis.AbortController();
  #ended;

  constructor(store) {
    let begin;
    this.begun = new Promise((resolve) => (begin = resolve));
    this.#ended = this.#run(store, begin);
  }

  async #run(store, begin) {
    try {
      for await (const event of store.watch({ prefix: 'watched/', bookmarks: true, signal: this.#stop.signal })) {
        begin();
        if (event.type !== 'bookmark') this.events.push(`${event.type} ${event.key} ${event.revision}`);
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) throw error;
    }
  }

  stop() {
    this.#stop.abort();
    return this.#ended;
  }

  hasAll({ made, expiring }) {
    const events = new Set(this.events);
    const expired = this.events.filter((one) => one.startsWith('expire ')).length;
    return made.every((one) => events.has(one)) && expired >= expiring.size;
  }

  wrong({ made, expiring }) {
    const wrong = [];
    const times = new Map();
    const newest = new Map();
    for (const one of this.events) {
      times.set(one, (times.get(one) ?? 0) + 1);
      const [, key, revision] = one.split(' ');
      if ((newest.get(key) ?? 0) >= Number(revision)) wrong.push(`${one} comes after revision ${newest.get(key)}`);
      newest.set(key, Number(revision));
    }
    for (const [one, count] of times) if (count > 1) wrong.push(`${one} was delivered ${count} times`);
    for (const one of made) if (!times.has(one)) wrong.push(`${one} was not delivered`);
    const expired = this.events.filter((one) => one.startsWith('expire ')).map((one) => one.split(' ')[1]);
    for (const key of expiring) {
      const count = expired.filter((one) => one === key).length;
      if (count !== 1) wrong.push(`the expiry of ${key} was delivered ${count} times`);
    }
    return wrong;
  }
}

async function untilDelivered(watchers, writes) {
  const endsAt = performance.now() + deliveredWithinMs;
  while (!watchers.every((watcher) => watcher.hasAll(writes)) && performance.now() < endsAt) await sleep(500);
  // A duplicate may arrive late.
  await sleep(3000);
}

async function keepBusy(store) {
  let count = 0;
  const call = () => store.set(`busy/${count++ % warmUp.keys}`, 'x');
  await closedLoop({ callers: warmUp.writers, seconds: warmUp.seconds, call });
}

/** Measures how much anonymous memory `count` idle watches add to a node. */
async function idleMiB(node, count) {
  const agent = new http.Agent({ keepAlive: false, maxSockets: Infinity });
  await sleep(idleRestMs);
  const before = residentMemoryMiB(node.pid).own;
  const open = () =>
    new Promise((resolve, reject) => {
      const request = http.get(`${node.url}/v1/watch?prefix=idle/`, { agent }, (response) => {
        if (response.statusCode !== 200) reject(new Error(`a watch failed with status ${response.statusCode}`));
        response.resume();
        resolve(response);
      });
      request.on('error', reject);
    });
  for (let opened = 0; opened < count; opened += 50)
    await Promise.all(Array.from({ length: Math.min(50, count - opened) }, open));
  await sleep(idleRestMs);
  const after = residentMemoryMiB(node.pid).own;
  agent.destroy();
  return after - before;
}
