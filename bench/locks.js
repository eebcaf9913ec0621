/**
 * Compares lock hand-offs per second on three Flotilla nodes with the npm package etcd3 on three etcd nodes.
 *
 *   npm run bench -- locks [--contenders 32] [--targets flotilla,etcd3-election,etcd3-lock] [--seconds 5] [--turns 3]
 *       [--warm-up 15] [--retry-ms 20] [--out FILE]
 *
 * The contenders of a target share one client, in a process of its own. Each takes the lock, releases it at once and
 * queues again. The targets are:
 *
 *   flotilla         store.lock(name)
 *   etcd3-election   election(name).campaign(), which waits in a fair queue, at etcd's leader
 *   etcd3-lock       lock(name).acquire(), which fails if the lock is held, retried after --retry-ms on average
 *
 * The goal is twice the rate of the faster etcd3 target. Exits with 1 if it is missed, a call fails or holders overlap.
 */
import { chooseTargets, medianRate, runInTurns } from './lib/library-runs.js';
import { Bars, parseFlags, Table, writeReport } from './lib/report.js';

const allTargets = ['flotilla', 'etcd3-election', 'etcd3-lock'];
const ratioMin = 2;

export async function locks(args) {
  const flags = parseFlags(args, {
    contenders: 32,
    targets: allTargets.join(','),
    seconds: 5,
    turns: 3,
    'warm-up': 15,
    'retry-ms': 20,
  });
  const names = chooseTargets(flags.targets, allTargets);
  const table = new Table([['target', 15], ['turn'], ['hand-offs/s'], ['grants per contender'], ['errors']], 'Runs');
  const runs = await runInTurns(names, flags, {
    script: 'lock-load.js',
    load: { contenders: flags.contenders, retryMs: flags['retry-ms'] },
    onRun: ({ target, turn, perSecond, fewest, most, errors }) =>
      table.row([target, turn, perSecond.toFixed(0), `${fewest} to ${most}`, errors]),
  });
  const summary = checkGoals(names, runs);
  writeReport(flags, { runs, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function checkGoals(names, runs) {
  const rateOf = (name) => medianRate(runs, name);
  const total = (figure) => runs.reduce((sum, run) => sum + run[figure], 0);
  console.log(`\nMedian hand-offs/s: ${names.map((name) => `${name} ${rateOf(name).toFixed(0)}`).join(', ')}`);
  const summary = new Bars();
  const others = names.filter((name) => name !== 'flotilla').map(rateOf);
  if (names.includes('flotilla') && others.length > 0) {
    summary.least('hand-offs relative to the faster etcd3 target', rateOf('flotilla') / Math.max(...others), ratioMin);
  }
  summary.check('overlapping holders', total('overlaps'), 0);
  summary.check('failed calls', total('errors'), 0);
  return summary;
}
