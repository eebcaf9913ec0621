/**
 * Keeps many leases alive, and counts those that expire although they are renewed.
 *
 *   npm run bench -- leases [--leases 10000] [--ttl 10] [--seconds 60] [--partitions 12] [--settings JSON] [--out FILE]
 *
 * One client grants the leases, attaches a key to each and renews them for --seconds after the last grant. A false
 * expiry is a lease that the client gave up or whose key is missing at the end. The client then abandons all leases,
 * and the benchmark times the deletion of their keys.
 */
import { connect } from '../dist/client/connect.js';
import { cpuSeconds, peakMemoryMiB } from './lib/processes.js';
import { parseFlags, sleep, writeReport } from './lib/report.js';
import { inParallel } from './lib/requests.js';
import { startFlotilla } from './lib/targets.js';

const prefix = 'instances/';
const grantsAtOnce = 64;
const memoryMbMax = 400;
const expiryTimeoutMs = 120_000;

export async function leases(args) {
  const flags = parseFlags(args, { leases: 10_000, ttl: 10, seconds: 60, partitions: 12, settings: '{}' });
  const { cluster, pids, close } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
  });
  // The timeout covers the first grants, on cold nodes. Renewals have their own, which depends on the TTL.
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 30_000 },
  );
  try {
    const grantedAt = performance.now();
    const held = await grantAll(store, flags);
    const grantSeconds = (performance.now() - grantedAt) / 1000;
    console.log(`granted ${flags.leases} leases of ${flags.ttl} s, each with a key, in ${grantSeconds.toFixed(1)} s`);

    const cpuBefore = cpuSeconds(pids());
    await sleep(flags.seconds * 1000);
    const cpuPercent = ((cpuSeconds(pids()) - cpuBefore) * 100) / flags.seconds;
    const present = await storedKeys(store);
    const falseExpiries = [...held].filter(([key, lease]) => lease.signal.aborted || !present.has(key)).length;

    const givenUp = [...held.values()].filter(({ signal }) => signal.aborted);
    if (givenUp.length > 0)
      console.log(`the client gave up ${givenUp.length}; first: ${givenUp[0].signal.reason.message}`);

    for (const lease of held.values()) lease.abandon();
    const expirySeconds = await secondsUntilEmpty(store);
    const peakMb = cluster.nodes.map(({ pid }) => Math.round((peakMemoryMiB([pid]) * 2 ** 20) / 1e6));

    const verdict = (isMet, target) => {
      if (!isMet) process.exitCode = 1;
      return `(${isMet ? 'ok' : 'MISSED'}, target ${target})`;
    };
    console.log(
      `  false expiries in ${flags.seconds} s  ${falseExpiries} ${verdict(falseExpiries === 0, 0)}\n` +
        `  peak memory per node  ${peakMb.join(', ')} MB ${verdict(Math.max(...peakMb) < memoryMbMax, `under ${memoryMbMax}`)}\n` +
        `  CPU while renewing  ${cpuPercent.toFixed(0)}% of a core, all nodes together\n` +
        `  last key deleted  ${expirySeconds.toFixed(1)} s after the renewals stopped`,
    );
    writeReport(flags, { summary: { falseExpiries, peakMb, cpuPercent, grantSeconds, expirySeconds } });
  } finally {
    await store.close();
    await close();
  }
}

/** Returns the leases by key. */
async function grantAll(store, flags) {
  const held = new Map();
  const keys = Array.from({ length: flags.leases }, (_, number) => prefix + number);
  await inParallel(keys, grantsAtOnce, async (key) => {
    const lease = await store.lease({ ttl: flags.ttl, near: key });
    await store.set(key, '10.0.0.1:8080', { lease });
    held.set(key, lease);
  });
  return held;
}

async function storedKeys(store, options = {}) {
  const keys = new Set();
  for await (const { key } of store.scan(prefix, { keysOnly: true, ...options })) keys.add(key);
  return keys;
}

async function secondsUntilEmpty(store) {
  const startedAt = performance.now();
  while ((await storedKeys(store, { limit: 1 })).size > 0) {
    if (performance.now() - startedAt > expiryTimeoutMs) throw new Error('keys have outlived their leases');
    await sleep(200);
  }
  return (performance.now() - startedAt) / 1000;
}
