/**
 * Compares two-key transfers per second on three Flotilla nodes with the npm package etcd3 on three etcd nodes.
 *
 *   npm run bench -- transfers [--callers 64] [--hot 0] [--targets flotilla,etcd3] [--seconds 5] [--turns 3]
 *       [--warm-up 25] [--out FILE]
 *
 * A transfer reads two accounts and writes both, with store.transaction() or with etcd3's stm() at etcd's leader. The
 * keys have no tag, so 11 of 12 transfers span partitions. Each caller has its own accounts; with --hot, all callers share
 * that many. The callers of a target share one client, in a process of its own.
 *
 * Exits with 1 if Flotilla is slower than etcd3, a call fails, or the balances do not add up.
 */
import { startCluster } from '../dist/testing/cluster.js';
import { Helper } from './lib/helper.js';
import { waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdAvailable, startEtcd } from './lib/targets.js';

const allTargets = ['flotilla', 'etcd3'];

export async function transfers(args) {
  const flags = parseFlags(args, {
    callers: 64,
    hot: 0,
    targets: allTargets.join(','),
    seconds: 5,
    turns: 3,
    'warm-up': 25,
  });
  const names = [...new Set(flags.targets.split(','))];
  const unknown = names.find((name) => !allTargets.includes(name));
  if (unknown !== undefined) throw new Error(`--targets accepts ${allTargets.join(', ')}, not "${unknown}"`);
  if (flags.hot === 1) throw new Error('a transfer needs two accounts: pass --hot 2 or more');
  if (names.includes('etcd3') && !etcdAvailable()) {
    throw new Error('etcd is not on the PATH: install it (Debian: apt-get install etcd-server) or use --targets');
  }
  const targets = names.map((name) => ({ name, helper: new Helper('transfer-load.js') }));
  const clusters = {};
  try {
    if (names.includes('flotilla')) clusters.flotilla = await startCluster({ partitions: 12, timeoutMs: 60_000 });
    if (names.includes('etcd3')) clusters.etcd = await startEtcd();
    const runs = await runAll(targets, clusters, flags);
    const summary = checkGoals(names, runs);
    writeReport(flags, { runs, summary: summary.results });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const { helper } of targets) await helper.stop();
    for (const cluster of Object.values(clusters)) await cluster.close();
  }
}

async function runAll(targets, { flotilla, etcd }, { callers, hot, ...flags }) {
  const run = async ({ name, helper }, seconds) => {
    // Compaction that one run leaves behind must not slow the next.
    await waitAtRest([...(flotilla?.nodes.map(({ pid }) => pid) ?? []), ...(etcd?.pids() ?? [])]);
    const urls = name === 'flotilla' ? flotilla.nodes.map(({ url }) => url) : [await etcd.leaderUrl()];
    return helper.ask({ target: name, urls, seconds, callers, hot });
  };
  if (flags['warm-up'] > 0) for (const target of targets) await run(target, flags['warm-up']);
  const table = new Table([['target', 10], ['turn'], ['transfers/s'], ['errors']], 'Runs');
  const runs = [];
  for (let turn = 1; turn <= flags.turns; turn += 1) {
    for (const target of turn % 2 === 1 ? targets : targets.toReversed()) {
      const result = await run(target, flags.seconds);
      runs.push({ target: target.name, turn, ...result });
      table.row([target.name, turn, result.perSecond.toFixed(0), result.errors]);
    }
  }
  return runs;
}

function checkGoals(names, runs) {
  const rateOf = (name) => median(runs.filter(({ target }) => target === name).map(({ perSecond }) => perSecond));
  console.log(`\nMedian transfers/s: ${names.map((name) => `${name} ${rateOf(name).toFixed(0)}`).join(', ')}`);
  const summary = new Bars();
  if (names.length === 2) summary.least('transfers relative to etcd3', rateOf('flotilla') / rateOf('etcd3'), 1);
  summary.check('runs with a wrong total', runs.filter(({ total }) => total !== 0).length, 0);
  summary.check(
    'failed calls',
    runs.reduce((sum, { errors }) => sum + errors, 0),
    0,
  );
  return summary;
}
