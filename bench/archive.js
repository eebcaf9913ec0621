/**
 * Measures what a continuous backup costs, and how long its archive takes to restore.
 *
 *   npm run bench -- archive [--keys 1000000] [--increments 5000] [--partitions 12] [--pairs 10] [--seconds 5]
 *       [--warm-up 10] [--out FILE]
 *
 * Values have 100 bytes, and the archives are directories.
 *
 * 1. With a tenth of the keys, 16 callers overwrite random keys. Each pair measures their rate with and without
 *    `flotilla backup --follow --every 1s`, which is suspended in between. The age of its newest point is sampled.
 * 2. An increment of 1,000 changed keys is timed with a tenth of the keys, and with all of them.
 * 3. An archive gets a base of all keys, and increments of 20 changed keys each. `flotilla restore` loads the base
 *    alone into an empty cluster, and then the newest point into another. Memory is the command's anonymous peak.
 */
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { openBackup } from '../dist/api/backup/reader.js';
import { describeBackup, followBackup } from '../dist/archive/backup.js';
import { connect } from '../dist/client/connect.js';
import { bulkLoad } from './lib/bulk-load.js';
import { closedLoop } from './lib/closed-loop.js';
import { LeaderMap } from './lib/partitions.js';
import { makeDirectory, MemoryWatch, spawnTied, waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, randomText, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';

const limits = { lostPercent: 10, ageSeconds: 3, incrementGrowth: 1.25, restoreRatio: 2, restoreMiB: 300 };
const launcher = fileURLToPath(new URL('../src/flotilla.js', import.meta.url));
const keyOf = (number) => `key-${String(number).padStart(9, '0')}`;
const value = randomText(100);

export async function archive(args) {
  const flags = parseFlags(args, {
    keys: 1_000_000,
    increments: 5000,
    partitions: 12,
    pairs: 10,
    seconds: 5,
    'warm-up': 10,
  });
  const [few, all] = [Math.ceil(flags.keys / 10), flags.keys];
  const directory = makeDirectory('flotilla-archive-');
  const source = await withCluster(flags, async (cluster, store) => {
    await load(cluster, 0, few);
    const following = await measureFollowing(cluster, store, few, flags);
    const incrementMs = [await timeIncrement(store, few)];
    await load(cluster, few, all);
    incrementMs.push(await timeIncrement(store, all));
    await fillArchive(store, directory, flags);
    return { ...following, incrementMs };
  });
  const folder = join(directory, readdirSync(directory)[0]);
  const bases = readdirSync(folder).filter((name) => name.includes('.base.'));
  if (bases.length !== 1) throw new Error(`the archive has ${bases.length} bases, so it is no chain of that length`);
  const restores = {
    base: await timeRestore(join(folder, bases[0]), flags),
    archive: await timeRestore(directory, flags),
  };

  const { rates, ageSeconds, incrementMs } = source;
  const table = new Table([['pair'], ['with, sets/s'], ['without, sets/s']]);
  for (const [at, pair] of rates.entries()) table.row([at + 1, Math.round(pair.with), Math.round(pair.without)]);
  console.log(`\nIncrements took ${incrementMs.map(Math.round).join(' and ')} ms.`);
  console.log(`Restores took ${restores.base.seconds.toFixed(1)} and ${restores.archive.seconds.toFixed(1)} s.\n`);
  const bars = new Bars();
  const lostPercent = 100 * (1 - median(rates.map((pair) => pair.with / pair.without)));
  bars.check('write rate lost to --every 1s', lostPercent, limits.lostPercent, '%');
  bars.check('highest age of the newest point', ageSeconds, limits.ageSeconds, ' s');
  bars.check('increment, ten times the keys', incrementMs[1] / incrementMs[0], limits.incrementGrowth);
  bars.check('restore, archive / its base', restores.archive.seconds / restores.base.seconds, limits.restoreRatio);
  bars.check('restore, memory of the command', restores.archive.peakMiB, limits.restoreMiB, ' MiB');
  writeReport(flags, { ...source, lostPercent, restores, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

async function withCluster({ partitions }, work) {
  const { cluster, close } = await startFlotilla({ partitions });
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  try {
    return await work(cluster, store);
  } finally {
    await store.close();
    await close();
  }
}

async function load(cluster, first, count) {
  const urls = cluster.nodes.map(({ url }) => url);
  const leaders = await LeaderMap.read(cluster);
  await bulkLoad({ leaders, first, count, keyOf, valueBytes: 100, urls, batchSize: 100, connections: 16 });
  await waitAtRest(cluster.nodes.map(({ pid }) => pid));
}

function overwrite(store, keys) {
  return store.set(keyOf(Math.floor(Math.random() * keys)), value);
}

function command({ nodes }, ...words) {
  return spawnTied(process.execPath, [launcher, ...words, '--server', nodes[0].url], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}

async function measureFollowing(cluster, store, keys, flags) {
  const directory = makeDirectory('flotilla-archive-');
  const follower = command(cluster, 'backup', directory, '--follow', '--every', '1s');
  await once(follower.stdout, 'data');
  const marker = join(directory, readdirSync(directory)[0], 'current.increment.ndjson.gz');
  const rate = async (seconds) => {
    const run = await closedLoop({ callers: 16, seconds, call: () => overwrite(store, keys) });
    return run.succeeded / run.seconds;
  };
  await rate(flags['warm-up']);
  const rates = [];
  let ageMs = 0;
  const sample = () => {
    const [header] = gunzipSync(readFileSync(marker)).toString().split('\n');
    ageMs = Math.max(ageMs, Date.now() - Date.parse(JSON.parse(header).createdAt));
  };
  const turns = {
    with() {
      const sampler = setInterval(sample, 100);
      return rate(flags.seconds).finally(() => clearInterval(sampler));
    },
    async without() {
      follower.kill('SIGSTOP');
      const perSecond = await rate(flags.seconds);
      follower.kill('SIGCONT');
      // The backlog of the pause is no part of the steady cost.
      await rate(3);
      return perSecond;
    },
  };
  for (let pair = 0; pair < flags.pairs; pair += 1) {
    const result = {};
    // The order alternates, because the rate drifts.
    for (const turn of pair % 2 === 0 ? ['with', 'without'] : ['without', 'with']) result[turn] = await turns[turn]();
    rates.push(result);
  }
  follower.kill();
  await once(follower, 'exit');
  return { rates, ageSeconds: ageMs / 1000 };
}

/** The median of 15, in ms. */
async function timeIncrement(store, keys) {
  let since = await positionNow(store);
  const times = [];
  for (let round = 0; round < 15; round += 1) {
    await Promise.all(Array.from({ length: 1000 }, () => overwrite(store, keys)));
    // By then the changes are in the database, and not only in memory.
    await sleep(300);
    const startedAt = performance.now();
    const increment = await buffer(store.backup({ since }));
    times.push(performance.now() - startedAt);
    since = (await describeBackup(increment)).position;
  }
  return median(times);
}

/** Reads no more of a backup than its header. */
async function positionNow(store) {
  const backup = await openBackup(store.backup());
  await backup.close();
  return backup.header.position;
}

async function fillArchive(store, directory, { keys, increments }) {
  const follower = followBackup(store, directory, { every: '1h' });
  await follower.flush();
  for (let count = 0; count < increments; count += 1) {
    await Promise.all(Array.from({ length: 20 }, () => overwrite(store, keys)));
    await follower.flush();
  }
  await follower.close();
}

function timeRestore(path, flags) {
  return withCluster(flags, async (cluster, store) => {
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    const startedAt = performance.now();
    const child = command(cluster, 'restore', path);
    const memory = new MemoryWatch([{ nodeId: 'command', pid: child.pid }], 10);
    const [code] = await once(child, 'exit');
    const result = { seconds: (performance.now() - startedAt) / 1000, peakMiB: memory.stop().get('command').own };
    const found = await store.count('key-');
    if (code !== 0 || found !== flags.keys) throw new Error(`the restore exited with ${code}, and left ${found} keys`);
    return result;
  });
}
