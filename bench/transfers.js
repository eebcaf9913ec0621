/**
 * Compares two-key transfers per second on three Flotilla nodes with the npm package etcd3 on three etcd nodes.
 *
 *   npm run bench -- transfers [--callers 64] [--hot 0] [--targets flotilla,etcd3] [--seconds 5] [--turns 7]
 *       [--warm-up 45] [--out FILE]
 *
 * A transfer reads two accounts and writes both, with store.transaction() or with etcd3's stm() at etcd's leader. The
 * keys have no tag, so 11 of 12 transfers span partitions. Each caller has its own accounts; with --hot, all callers
 * share that many. The callers of a target share one client, in a process of its own.
 *
 * The warm-up is long because on two saturated cores V8 takes over half a minute to optimize the nodes' code.
 *
 * Exits with 1 if Flotilla is slower than etcd3, a call fails, or the balances do not add up.
 */
import { chooseTargets, medianRate, runInTurns } from './lib/library-runs.js';
import { Bars, parseFlags, Table, writeReport } from './lib/report.js';

const allTargets = ['flotilla', 'etcd3'];

export async function transfers(args) {
  const flags = parseFlags(args, {
    callers: 64,
    hot: 0,
    targets: allTargets.join(','),
    seconds: 5,
    turns: 7,
    'warm-up': 45,
  });
  const names = chooseTargets(flags.targets, allTargets);
  if (flags.hot === 1) throw new Error('a transfer needs two accounts: pass --hot 2 or more');
  const table = new Table([['target', 10], ['turn'], ['transfers/s'], ['errors']], 'Runs');
  const runs = await runInTurns(names, flags, {
    script: 'transfer-load.js',
    load: { callers: flags.callers, hot: flags.hot },
    onRun: ({ target, turn, perSecond, errors }) => table.row([target, turn, perSecond.toFixed(0), errors]),
  });
  const summary = checkGoals(names, runs);
  writeReport(flags, { runs, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function checkGoals(names, runs) {
  const rateOf = (name) => medianRate(runs, name);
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
