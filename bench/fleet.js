/**
 * Compares what a fleet of services does through the client library and the npm package etcd3.
 *
 *   npm run bench -- fleet [--rows NAME,NAME] [--targets flotilla,etcd3] [--leaders auto,spread]
 *       [--seconds 1] [--seconds-large 3] [--turns 3] [--warm-up 30] [--keys 20000] [--partitions 12]
 *       [--baseline DIR] [--out FILE]
 *
 * The rows are:
 *
 *   uncounted  counts --keys keys for the first time; a turn ends early after five new ranges
 *   count      counts the --keys preloaded keys again and again
 *   scan       reads 10,000 of them with their values
 *   lease      grants a lease without `near`, puts a key with it, and revokes it
 *   fan-out    writes a key, and waits until 64 clients that watch its prefix have the event
 *   watches    the same with 2,000 watches of one client, each on a key of its own
 *   clients    sets from 64 clients, which cannot share requests
 *   batch      puts 100 keys with one request, and deletes their prefix with another
 *   set-huge   sets of 100 kB
 *   bulk       80% gets and 20% sets, on 60,000 keys of 4,000 bytes
 *   queue      metrics() of a queue with 100,000 waiting jobs, which etcd3 does not have
 *
 * The method is that of `everyday`. Turns of set-huge and bulk last --seconds-large. The clients of a row share one
 * process. Exits with 1 if a call fails, or if a ratio with one partition is below the goal that is printed beside it.
 */
import { Bars, writeReport } from './lib/report.js';
import { compareRows } from './lib/turns.js';

/** `goal` is the least throughput with one partition, as a ratio to etcd3. Rows that leave much data come last. */
export const rows = {
  uncounted: { title: 'count 20,000 keys for the first time', operation: 'firstCount', callers: 1, isPrepared: true },
  count: { title: 'count 20,000 keys again', operation: 'count', callers: 1, goal: 2, warmUpCalls: 3000 },
  scan: { title: 'scan 10,000 keys', operation: 'scan', callers: 1, goal: 1.3, warmUpCalls: 100 },
  lease: {
    title: 'grant a lease, put a key with it, revoke',
    operation: 'register',
    callers: 16,
    goal: 1.3,
    warmUpCalls: 3000,
  },
  'fan-out': {
    title: 'write until 64 clients have its event',
    operation: 'fanOut',
    callers: 1,
    goal: 1.1,
    warmUpCalls: 1000,
  },
  watches: {
    title: 'write until its event, among 2,000 watches',
    operation: 'ownWatches',
    callers: 16,
    goal: 2.5,
    warmUpCalls: 10_000,
  },
  clients: { title: 'set, each caller with its own client', operation: 'setFromMany', callers: 64, goal: 2.5 },
  batch: { title: 'put 100 keys and delete their prefix', operation: 'batch', callers: 1, goal: 1.2, warmUpCalls: 500 },
  'set-huge': { title: 'set of 100 kB', operation: 'setHuge', callers: 4, goal: 1.1, isLarge: true, warmUpCalls: 1000 },
  bulk: {
    title: '80% get and 20% set on 240 MB',
    operation: 'mixedBulk',
    callers: 16,
    goal: 2.5,
    setup: 'fillBulk',
    isLarge: true,
  },
  queue: {
    title: '`metrics()` of a queue with 100,000 jobs',
    operation: 'queueMetrics',
    callers: 1,
    setup: 'fillQueue',
    withoutPeer: true,
    warmUpCalls: 500,
  },
};

export async function fleet(args) {
  const { flags, ...report } = await compareRows(args, rows, { defaults: { leaders: 'auto,spread' } });
  const summary = new Bars();
  console.log('');
  for (const { row, byTarget } of report.medians) {
    const ratio = byTarget.auto?.ratio;
    const { goal } = rows[row];
    if (ratio === undefined || goal === undefined) continue;
    summary.least(`auto, ${row}: throughput relative to etcd3`, ratio, goal);
  }
  writeReport(flags, { ...report, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}
