/**
 * Compares calls through the client library and the npm package etcd3, with a delay between all processes.
 *
 *   npm run bench -- distance [--parts trips,callers,mirrors] [--rows NAME,NAME] [--targets flotilla,etcd3]
 *       [--leaders auto,spread] [--round-trip 60] [--samples 7] [--callers-round-trip 10] [--pause 100]
 *       [--seconds 4] [--warm-up 2] [--partitions 12] [--out FILE]
 *
 * A relay in this process puts the three nodes of a target and its client at equal distances from each other.
 *
 *   trips    At --round-trip milliseconds, one caller makes --samples calls of each row. Their median time, divided by
 *            the round trip, is the number of trips. CPU and disk time add a fraction, so raise --round-trip on a busy
 *            machine. The rows are get, atomic, list-10, list-100, list-1000, count, mirror, set, set-large, watch,
 *            transaction, range-transaction, batch, lease, keep-alive, lock, lock-new and connect.
 *   callers  At --callers-round-trip milliseconds, one caller and then sixteen run for --seconds. Each pauses for a
 *            random time of up to --pause milliseconds before a call. The figure is the mean time of a call with
 *            sixteen, divided by that with one. The rows are get, set and transaction.
 *   mirrors  Runs only if --parts names it. Counts the trips from a write until a mirror has it, in this build and in the
 *            newest release, and those of mirror.sync(). The mirror's node leads all partitions, none, or a third. It
 *            ignores --rows, --targets and --leaders, and needs at least three partitions.
 *
 * --targets and --leaders are those of `everyday`. Exits with 1 if a call fails or a goal is missed.
 */
import { rows as everyday } from './everyday.js';
import { rows as fleet } from './fleet.js';
import { Contender } from './lib/contender.js';
import { chooseSides } from './lib/library-runs.js';
import { checkMirrorTrips, countMirrorTrips } from './lib/mirror-trips.js';
import { Bars, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdVersion } from './lib/targets.js';

const keys = 2000;
const manyCallers = 16;
const waitRatioMax = 1.15;

/** `tripsMax` is the goal, by layout. */
const rows = {
  get: everyday.get,
  atomic: everyday.atomic,
  'list-10': everyday['list-10'],
  'list-100': everyday['list-100'],
  'list-1000': { title: 'list 1,000 keys', operation: 'list1000', tripsMax: { auto: 4, spread: 4 } },
  count: { ...fleet.count, title: 'count 2,000 keys again' },
  mirror: { ...everyday.mirror, tripsMax: { auto: 6, spread: 8 } },
  set: everyday.set,
  'set-large': everyday['set-large'],
  watch: everyday.watch,
  transaction: everyday.transaction,
  'range-transaction': {
    title: 'transaction that scans 10 keys and writes one',
    operation: 'scanAndSet',
    tripsMax: { auto: 4, spread: 7 },
  },
  batch: { ...fleet.batch, tripsMax: { auto: 4, spread: 6 } },
  lease: { ...fleet.lease, tripsMax: { auto: 6, spread: 13 } },
  'keep-alive': everyday['keep-alive'],
  lock: { ...everyday.lock, tripsMax: { auto: 6, spread: 6 } },
  'lock-new': { title: 'lock a new name, and release it', operation: 'lockNew', tripsMax: { auto: 6, spread: 6 } },
  connect: { title: 'connect, set, close', operation: 'connect', tripsMax: { auto: 3, spread: 4 } },
};
const callerRows = ['get', 'set', 'transaction'];

const defaults = {
  parts: 'trips,callers',
  rows: Object.keys(rows).join(','),
  targets: 'flotilla,etcd3',
  leaders: 'auto,spread',
  'round-trip': 60,
  samples: 7,
  'callers-round-trip': 10,
  pause: 100,
  seconds: 4,
  'warm-up': 2,
  partitions: 12,
};

export async function distance(args) {
  const { flags, bars, ...report } = await compareAtDistance(args);
  writeReport(flags, { ...report, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

/** Runs the parts that `args` select, prints the figures and the goals, and returns them with the flags. */
export async function compareAtDistance(args) {
  const flags = parseFlags(args, defaults);
  const parts = namesIn(flags, 'parts', ['trips', 'callers', 'mirrors']);
  const names = namesIn(flags, 'rows', Object.keys(rows));
  for (const name of ['round-trip', 'samples', 'callers-round-trip', 'seconds', 'partitions']) {
    if (flags[name] < 1) throw new Error(`--${name} must be at least 1`);
  }
  if (parts.includes('mirrors') && flags.partitions < 3) throw new Error('--partitions must be at least 3 for mirrors');
  const trips = parts.includes('trips') ? await countTrips(names, flags) : [];
  const callers = parts.includes('callers') ? await compareCallers(names, flags) : [];
  const mirrors = parts.includes('mirrors') ? await countMirrorTrips(flags) : [];
  const bars = checkGoals({ trips, callers });
  checkMirrorTrips(bars, mirrors);
  const etcd = [...trips, ...callers].some(({ byTarget }) => 'etcd3' in byTarget) ? etcdVersion() : undefined;
  return { flags, etcd, trips, callers, mirrors, bars };
}

function countTrips(names, flags) {
  const roundTripMs = flags['round-trip'];
  const table = new Table([['row', 18], ['target', 8], ['median ms'], ['trips']], `One caller at ${roundTripMs} ms`);
  return measureRows(names, flags, { roundTripMs, warmUpCallers: 1 }, async (row, contender) => {
    const { p50Ms } = await contender.run({ callers: 1, callsMax: flags.samples });
    const trips = p50Ms / roundTripMs;
    table.row([row, contender.name, p50Ms.toFixed(0), trips.toFixed(1)]);
    return { p50Ms, trips };
  });
}

function compareCallers(names, flags) {
  const roundTripMs = flags['callers-round-trip'];
  const columns = [['row', 18], ['target', 8], ['one, ms'], [`${manyCallers}, ms`], ['ratio']];
  const table = new Table(columns, `Callers that pause, at ${roundTripMs} ms`);
  const chosen = names.filter((name) => callerRows.includes(name));
  return measureRows(chosen, flags, { roundTripMs, warmUpCallers: manyCallers }, async (row, contender) => {
    const meanMsOf = async (callers) =>
      (await contender.run({ callers, pauseMsMax: flags.pause }, flags.seconds)).meanMs;
    const loneMs = await meanMsOf(1);
    const manyMs = await meanMsOf(manyCallers);
    const ratio = manyMs / loneMs;
    table.row([row, contender.name, loneMs.toFixed(1), manyMs.toFixed(1), ratio.toFixed(2)]);
    return { loneMs, manyMs, ratio };
  });
}

/**
 * The sides mostly wait for the network, so they warm up together, and for a fixed time: at a few calls a second, no
 * warm-up would optimize their code. They are measured one after another.
 */
async function measureRows(names, flags, { roundTripMs, warmUpCallers }, measure) {
  const contenders = chooseSides(flags).map(
    (side) => new Contender(side, { keys, partitions: flags.partitions, roundTripMs }),
  );
  const results = [];
  try {
    for (const row of names) {
      for (const contender of contenders) await contender.begin(rows[row]);
      await Promise.all(contenders.map((contender) => contender.run({ callers: warmUpCallers }, flags['warm-up'])));
      const byTarget = {};
      for (const contender of contenders) {
        byTarget[contender.name] = await measure(row, contender);
        await contender.end();
      }
      results.push({ row, title: rows[row].title, byTarget });
    }
  } finally {
    for (const contender of contenders) await contender.stop();
  }
  return results;
}

function checkGoals({ trips, callers }) {
  const bars = new Bars();
  console.log('');
  for (const { row, byTarget } of trips) {
    for (const [layout, most] of Object.entries(rows[row].tripsMax ?? {})) {
      // CPU and disk time only ever add to the trips.
      if (layout in byTarget)
        bars.check(`${layout}, ${row}: whole round trips`, Math.floor(byTarget[layout].trips), most);
    }
  }
  for (const { row, byTarget } of callers) {
    for (const [side, { ratio }] of Object.entries(byTarget)) {
      if (side !== 'etcd3') bars.check(`${side}, ${row}: ${manyCallers} callers relative to one`, ratio, waitRatioMax);
    }
  }
  return bars;
}
