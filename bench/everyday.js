/**
 * Compares everyday calls with few callers through the client library and the npm package etcd3.
 *
 *   npm run bench -- everyday [--rows NAME,NAME] [--targets flotilla,etcd3] [--leaders auto,together,spread]
 *       [--seconds 1] [--seconds-large 3] [--turns 3] [--warm-up 30] [--keys 20000] [--partitions 12]
 *       [--baseline DIR] [--out FILE]
 *
 * The rows are get, set, mixed, watch, atomic, list-10, list-100, transaction, transaction-32, lock, mirror,
 * keep-alive, set-large and set-at-start. Six more run only if --rows names them: mirror-10 and mirror-all, which open
 * a mirror of 10 and of all keys, list-10-tables and list-100-tables, after 64 MiB of other writes have moved the keys
 * into table files, and get-120 and list-10-120, with 120 partitions.
 *
 * Each target has three nodes, and a client in a process of its own. Flotilla runs once for each value of --leaders,
 * which sets placement.leaders, or with auto bootstrap.partitions; all other settings are the defaults. etcd3 talks to
 * etcd's leader. For each row, each warms up until its rate is steady, for at most --warm-up seconds. Then they take
 * turns of --seconds in alternating order, or of --seconds-large for set-large. Exits with 1 if a call fails or a goal
 * is missed.
 *
 * --baseline takes a checkout that is built. Each layout then also runs with that build, as old-LAYOUT, and is compared
 * with it turn by turn. An even number of --turns lets each build go first equally often.
 */
import { Bars, writeReport } from './lib/report.js';
import { compareRows } from './lib/turns.js';

/** By layout. */
const geometricMeansMin = { auto: 1.5, together: 1.5, spread: 1.05 };
/** With 120 partitions, the most that a listing of ten keys may cost, in gets. */
const listingGetsMax = 10;

/**
 * `goal` is the least throughput with leaders together, as a ratio to etcd3. The geometric mean covers the rows that
 * have one. The order matters: the first listings find their keys in the memtable, and those after `fill` find them in
 * table files.
 */
export const rows = {
  get: { title: 'get', operation: 'get', callers: 1, goal: 2.5 },
  'list-10': { title: 'list 10 keys', operation: 'list10', callers: 1, goal: 1.5, warmUpCalls: 6000 },
  'list-100': { title: 'list 100 keys', operation: 'list100', callers: 8, goal: 1.3, warmUpCalls: 6000 },
  atomic: { title: 'atomic read of 5 keys', operation: 'getAtomic', callers: 8, goal: 2, warmUpCalls: 15_000 },
  set: { title: 'set', operation: 'set', callers: 1, goal: 1.2, warmUpCalls: 5000 },
  mixed: { title: '80% get and 20% set', operation: 'mixed', callers: 8, goal: 3 },
  watch: { title: 'write until its watch event', operation: 'watch', callers: 1, goal: 1, warmUpCalls: 4000 },
  transaction: { title: 'two-key transaction', operation: 'swap', callers: 1, goal: 0.55, warmUpCalls: 2000 },
  'transaction-32': { title: 'two-key transaction', operation: 'swap', callers: 32, goal: 1.3, warmUpCalls: 6000 },
  lock: { title: 'lock and release', operation: 'lock', callers: 1, goal: 1, warmUpCalls: 1500 },
  'mirror-10': {
    title: 'open a mirror of 10 keys',
    operation: 'mirror10',
    callers: 1,
    warmUpCalls: 2000,
    onRequest: true,
  },
  mirror: { title: 'open a mirror of 1,000 keys', operation: 'mirror', callers: 1, warmUpCalls: 300 },
  'mirror-all': {
    title: 'open a mirror of all keys',
    operation: 'mirrorAll',
    callers: 1,
    warmUpCalls: 10,
    onRequest: true,
  },
  'keep-alive': { title: 'renew a lease', operation: 'keepAlive', callers: 16 },
  'set-large': {
    title: 'set of 16 KiB',
    operation: 'setLarge',
    callers: 16,
    goal: 1.3,
    isLarge: true,
    warmUpCalls: 3000,
  },
  'list-10-tables': {
    title: 'list 10 keys in table files',
    operation: 'list10',
    callers: 1,
    warmUpCalls: 6000,
    setup: 'fill',
    onRequest: true,
  },
  'list-100-tables': {
    title: 'list 100 keys in table files',
    operation: 'list100',
    callers: 8,
    warmUpCalls: 6000,
    setup: 'fill',
    onRequest: true,
  },
  'get-120': { title: 'get, 120 partitions', operation: 'get', callers: 1, partitions: 120, onRequest: true },
  'list-10-120': {
    title: 'list 10 keys, 120 partitions',
    operation: 'list10',
    callers: 1,
    warmUpCalls: 2000,
    partitions: 120,
    onRequest: true,
  },
  'set-at-start': { title: 'set, first 3 s after a start', operation: 'set', callers: 16, goal: 1, atStart: true },
};

export async function everyday(args) {
  const { flags, ...report } = await compareRows(args, rows);
  const summary = checkGoals(report.medians);
  writeReport(flags, { ...report, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function checkGoals(medians) {
  const summary = new Bars();
  console.log('');
  const withGoal = Object.keys(rows).filter((row) => rows[row].goal !== undefined);
  for (const [layout, meanMin] of Object.entries(geometricMeansMin)) {
    const own = (name) => medians.find(({ row }) => row === name)?.byTarget[layout];
    for (const row of withGoal) {
      if (layout === 'spread' || own(row)?.ratio === undefined) continue;
      summary.least(`${layout}, ${row}: throughput relative to etcd3`, own(row).ratio, rows[row].goal);
    }
    // Each is NaN unless all its rows were run.
    const mean = Math.exp(withGoal.reduce((sum, row) => sum + Math.log(own(row)?.ratio), 0) / withGoal.length);
    const gets = own('get-120')?.perSecond / own('list-10-120')?.perSecond;
    if (!Number.isNaN(mean)) summary.least(`${layout}: geometric mean of the ratios`, mean, meanMin);
    if (Number.isNaN(gets)) continue;
    summary.check(`${layout}: a listing of ten keys with 120 partitions`, gets, listingGetsMax, ' gets');
  }
  return summary;
}
