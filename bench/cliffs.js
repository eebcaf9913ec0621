/**
 * Checks that more callers never mean less work done, for contended workloads on three nodes.
 *
 *   npm run bench -- cliffs [--workloads key,transaction,increments,lock,values,watches] [--factors 1,10,100]
 *       [--clients 1] [--seconds 5] [--turns 3] [--warm-up 5] [--out FILE]
 *
 * Each caller repeats one call with default options. The number of callers is a factor times the number that saturates
 * the workload. They are spread over --clients stores in one process. The workloads are:
 *
 *   key           4 callers   store.update() of one key
 *   transaction   4 callers   store.transaction() that reads and writes two keys of different partitions
 *   increments    4 callers   store.txn() that increments two keys of different partitions
 *   lock          4 callers   store.withLock() of one name
 *   values        4 callers   store.set() of 1 MB, on 64 keys
 *   watches       8 callers   store.watch() of a prefix until it is established, and closing it
 *
 * Each workload gets a new cluster. Measuring starts one second after the callers, and the factors take turns. The goal
 * is that the highest factor keeps 70% of the best median rate, with no unknown outcome and nodes under 500 MB of their
 * own memory. Exits with 1 if it is missed.
 */
import { startCluster } from '../dist/testing/cluster.js';
import { Helper } from './lib/helper.js';
import { MemoryWatch, waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';

const saturatingCallers = { key: 4, transaction: 4, increments: 4, lock: 4, values: 4, watches: 8 };
const shareMin = 0.7;
const memoryMbMax = 500;

export async function cliffs(args) {
  const flags = parseFlags(args, {
    workloads: Object.keys(saturatingCallers).join(','),
    factors: '1,10,100',
    clients: 1,
    seconds: 5,
    turns: 3,
    'warm-up': 5,
  });
  const workloads = flags.workloads.split(',');
  const unknown = workloads.find((name) => !Object.hasOwn(saturatingCallers, name));
  if (unknown !== undefined) {
    throw new Error(`--workloads accepts ${Object.keys(saturatingCallers).join(', ')}, not "${unknown}"`);
  }
  const factors = flags.factors.split(',').map(Number);
  if (![...factors, flags.clients, flags.turns].every((count) => Number.isInteger(count) && count > 0)) {
    throw new Error('--factors, --clients and --turns must be positive integers');
  }
  factors.sort((one, other) => one - other);

  const columns = [['workload', 11], ['callers'], ['turn'], ['calls/s'], ['not applied'], ['unknown'], ['node MB']];
  const table = new Table(columns, 'Runs');
  const runs = [];
  for (const workload of workloads) {
    for await (const run of runWorkload(workload, factors, flags)) {
      const { callers, turn, perSecond, notApplied, memoryMb } = run;
      table.row([workload, callers, turn, perSecond.toFixed(0), notApplied, run.unknown, memoryMb.toFixed(0)]);
      runs.push(run);
    }
  }
  const summary = checkGoals(workloads, factors, runs);
  writeReport(flags, { runs, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

async function* runWorkload(workload, factors, flags) {
  const cluster = await startCluster({ partitions: 12, timeoutMs: 60_000 });
  const helper = new Helper('cliff-load.js');
  const run = async (factor, seconds) => {
    await waitAtRest(cluster.nodes.map(({ pid }) => pid));
    const callers = factor * saturatingCallers[workload];
    const urls = cluster.nodes.map(({ url }) => url);
    const memory = new MemoryWatch(cluster.nodes, 100);
    const result = await helper.ask({ workload, urls, callers, clients: flags.clients, seconds }).finally(() => {
      memory.stop();
    });
    const memoryMiB = Math.max(...[...memory.stop().values()].map(({ own }) => own));
    return { workload, factor, callers, ...result, memoryMb: (memoryMiB * 2 ** 20) / 1e6 };
  };
  try {
    if (flags['warm-up'] > 0) await run(factors[0], flags['warm-up']);
    for (let turn = 1; turn <= flags.turns; turn += 1) {
      for (const factor of turn % 2 === 1 ? factors : factors.toReversed()) {
        yield { turn, ...(await run(factor, flags.seconds)) };
      }
    }
  } finally {
    await helper.stop();
    await cluster.close();
  }
}

function checkGoals(workloads, factors, runs) {
  const table = new Table([['workload', 11], ...factors.map((factor) => [`${factor} times`])], 'Median calls/s');
  const shares = workloads.map((workload) => {
    const rates = factors.map((factor) =>
      median(runs.filter((run) => run.workload === workload && run.factor === factor).map((run) => run.perSecond)),
    );
    table.row([workload, ...rates.map((rate) => rate.toFixed(0))]);
    return rates.at(-1) === 0 ? 0 : rates.at(-1) / Math.max(...rates);
  });
  console.log();
  const summary = new Bars();
  workloads.forEach((workload, at) => {
    summary.least(`${workload}: share of the peak at ${factors.at(-1)} times`, shares[at], shareMin);
  });
  const unknown = runs.reduce((sum, run) => sum + run.unknown, 0);
  summary.check('calls with an unknown outcome', unknown, 0);
  summary.check('memory of a node', Math.max(...runs.map(({ memoryMb }) => memoryMb)), memoryMbMax, ' MB');
  return summary;
}
