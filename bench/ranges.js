/**
 * Compares transactions that scan ten keys and write one with two-key transfers, also while other keys are written.
 *
 *   npm run bench -- ranges [--callers 8] [--puts 1000] [--seconds 5] [--turns 5] [--warm-up 15] [--out FILE]
 *
 * Three nodes with 12 partitions, and one client. No key has a tag, so a scan reads every partition. Each caller has
 * ten keys of its own, and so no transaction has a reason to run again. In the third workload, a second client puts
 * other keys at the rate of --puts. Each workload gets the warm-up.
 *
 * Exits with 1 if a scan is less than half as fast as a transfer, the puts starve a caller or fall short of their rate,
 * or a call fails.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/client/connect.js';
import { startCluster } from '../dist/testing/cluster.js';
import { closedLoop } from './lib/closed-loop.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';

const keysPerCaller = 10;
const keyOf = (caller, n) => `range/${caller}/${n % keysPerCaller}`;

async function transfer(tx, caller, n) {
  const keys = [keyOf(caller, n), keyOf(caller, n + 1)];
  const [from, to] = await tx.getMany(keys);
  tx.set(keys[0], String(Number(from.text()) - 1));
  tx.set(keys[1], String(Number(to.text()) + 1));
}

async function scan(tx, caller, n) {
  let count = 0;
  for await (const _ of tx.scan(`range/${caller}/`)) count += 1;
  if (count !== keysPerCaller) throw new Error(`a scan found ${count} keys`);
  tx.set(keyOf(caller, n), String(n));
}

const workloads = [
  { name: 'transfer', work: transfer, hasPuts: false },
  { name: 'scan', work: scan, hasPuts: false },
  { name: 'scan with puts', work: scan, hasPuts: true },
];

export async function ranges(args) {
  const flags = parseFlags(args, { callers: 8, puts: 1000, seconds: 5, turns: 5, 'warm-up': 15 });
  const cluster = await startCluster({ partitions: 12, timeoutMs: 60_000 });
  const [store, other] = [1, 2].map(() => connect(cluster.nodes.map(({ url }) => url)));
  const table = new Table([['workload', 16], ['turn'], ['commits/s'], ['reruns'], ['puts/s'], ['errors']], 'Runs');
  const runs = [];
  try {
    const keys = Array.from({ length: flags.callers * keysPerCaller }, (_, n) =>
      keyOf(Math.floor(n / keysPerCaller), n),
    );
    await Promise.all(keys.map((key) => store.set(key, '0')));
    const measure = (workload, seconds) => run({ store, other }, workload, { ...flags, seconds });
    if (flags['warm-up'] > 0) for (const workload of workloads) await measure(workload, flags['warm-up']);
    for (let turn = 1; turn <= flags.turns; turn += 1) {
      for (const workload of turn % 2 === 1 ? workloads : workloads.toReversed()) {
        const result = await measure(workload, flags.seconds);
        runs.push({ workload: workload.name, turn, ...result });
        const { perSecond, reruns, putsPerSecond, errors } = result;
        table.row([workload.name, turn, perSecond.toFixed(0), reruns, putsPerSecond.toFixed(0), errors]);
      }
    }
  } finally {
    await Promise.all([store.close(), other.close()]);
    await cluster.close();
  }
  const summary = checkGoals(runs, flags);
  writeReport(flags, { runs, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

async function run({ store, other }, { work, hasPuts }, { callers, puts, seconds }) {
  const counts = { runs: 0, errors: 0 };
  const commits = Array.from({ length: callers }, () => 0);
  const failed = (error) => {
    if (counts.errors++ === 0) console.error(error);
    return false;
  };
  const call = (caller) =>
    store.transaction((tx) => work(tx, caller, counts.runs++)).then(() => (commits[caller] += 1), failed);
  // Only commits within the time count, because a starved caller also gets through once the puts have stopped.
  const inTime = sleep(seconds * 1000).then(() => [...commits]);
  const [{ succeeded }, putsDone, byCaller] = await Promise.all([
    closedLoop({ callers, call, seconds }),
    hasPuts ? putAtRate(other, { puts, seconds, failed }) : 0,
    inTime,
  ]);
  return {
    perSecond: byCaller.reduce((sum, count) => sum + count, 0) / seconds,
    starved: byCaller.filter((count) => count === 0).length,
    reruns: counts.runs - succeeded - counts.errors,
    putsPerSecond: putsDone / seconds,
    errors: counts.errors,
  };
}

/** Sends puts on schedule, whether or not earlier ones have ended. Returns how many succeeded within the time. */
async function putAtRate(store, { puts, seconds, failed }) {
  const startedAt = performance.now();
  const calls = [];
  let done = 0;
  for (let elapsed = 0; elapsed < seconds; elapsed = (performance.now() - startedAt) / 1000) {
    while (calls.length < elapsed * puts) {
      calls.push(store.set(`other/${calls.length}`, 'x'.repeat(100)).then(() => (done += 1), failed));
    }
    await sleep(2);
  }
  const inTime = done;
  await Promise.all(calls);
  return inTime;
}

function checkGoals(runs, { puts }) {
  const medianOf = (name, field) => median(runs.filter(({ workload }) => workload === name).map((one) => one[field]));
  const total = (field) => runs.reduce((sum, one) => sum + one[field], 0);
  const rates = workloads.map(({ name }) => `${name} ${medianOf(name, 'perSecond').toFixed(0)}`);
  console.log(`\nMedian commits/s: ${rates.join(', ')}`);
  const summary = new Bars();
  summary.least(
    'scan of ten keys relative to a transfer',
    medianOf('scan', 'perSecond') / medianOf('transfer', 'perSecond'),
    0.5,
  );
  summary.least('puts of other keys', medianOf('scan with puts', 'putsPerSecond'), 0.95 * puts, '/s');
  summary.check('callers without a commit in a run', total('starved'), 0);
  summary.check('failed calls', total('errors'), 0);
  return summary;
}
