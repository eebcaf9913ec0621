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
import { startCluster } from '../dist/testing/cluster.js';
import { Helper } from './lib/helper.js';
import { waitAtRest } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdAvailable, startEtcd } from './lib/targets.js';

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
  const names = [...new Set(flags.targets.split(','))];
  const unknown = names.find((name) => !allTargets.includes(name));
  if (unknown !== undefined) throw new Error(`--targets accepts ${allTargets.join(', ')}, not "${unknown}"`);
  const needsEtcd = names.some((name) => name !== 'flotilla');
  if (needsEtcd && !etcdAvailable()) {
    throw new Error('etcd is not on the PATH: install it (Debian: apt-get install etcd-server) or use --targets');
  }
  const targets = names.map((name) => ({ name, helper: new Helper('lock-load.js') }));
  const clusters = {};
  try {
    if (names.includes('flotilla')) clusters.flotilla = await startCluster({ timeoutMs: 60_000 });
    if (needsEtcd) clusters.etcd = await startEtcd();
    const runs = await runAll(targets, clusters, flags);
    const summary = checkGoals(names, runs);
    writeReport(flags, { runs, summary: summary.results });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    for (const { helper } of targets) await helper.stop();
    for (const cluster of Object.values(clusters)) await cluster.close();
  }
}

async function runAll(targets, { flotilla, etcd }, flags) {
  const run = async ({ name, helper }, seconds) => {
    // Compaction that one run leaves behind must not slow the next.
    await waitAtRest([...(flotilla?.nodes.map(({ pid }) => pid) ?? []), ...(etcd?.pids() ?? [])]);
    const urls = name === 'flotilla' ? flotilla.nodes.map(({ url }) => url) : [await etcd.leaderUrl()];
    return helper.ask({ target: name, urls, seconds, contenders: flags.contenders, retryMs: flags['retry-ms'] });
  };
  if (flags['warm-up'] > 0) for (const target of targets) await run(target, flags['warm-up']);
  const table = new Table([['target', 15], ['turn'], ['hand-offs/s'], ['grants per contender'], ['errors']], 'Runs');
  const runs = [];
  for (let turn = 1; turn <= flags.turns; turn += 1) {
    for (const target of turn % 2 === 1 ? targets : targets.toReversed()) {
      const result = await run(target, flags.seconds);
      runs.push({ target: target.name, turn, ...result });
      table.row([target.name, turn, result.perSecond.toFixed(0), `${result.fewest} to ${result.most}`, result.errors]);
    }
  }
  return runs;
}

function checkGoals(names, runs) {
  const rateOf = (name) => median(runs.filter(({ target }) => target === name).map(({ perSecond }) => perSecond));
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
