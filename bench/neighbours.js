/**
 * Measures what one heavy client does to a light one, on Flotilla and on etcd.
 *
 *   npm run bench -- neighbours [--loads NAME,NAME] [--targets flotilla,etcd3] [--seconds 10] [--keys 200000]
 *       [--partitions 12] [--baseline DIR] [--node-options TEXT] [--out FILE]
 *
 * Each target has three nodes with default settings, and --keys keys of 256 bytes. The neighbour sends a get and a set
 * every 20 ms, whatever the responses do, and renews a lease of 5 s. Its client has default options. The load comes
 * from another process, whose clients wait up to 60 s. A quiet run always comes first. The loads are:
 *
 *   revoke  20 clients revoke 2,000 leases at once, each with one key
 *   scan    8 clients scan 10,000 keys at a time
 *   count   8 clients count all keys
 *   start   200 clients start at once, each with a lease and five mirrors of 100 keys
 *   backup  one client takes backups, or snapshots of etcd
 *   small   16 clients with 128 callers each set small values
 *   hot     64 clients with 8 callers each get and set one key
 *   http    1,026 connections put and get without a client library, and retry at once
 *   delete  one client deletes a prefix of 100,000 keys
 *   expiry  40,000 keys with a TTL and 2,000 leases expire at the same moment
 *   large   16 callers set 1 MB
 *
 * A steady load warms up, and runs once without the neighbour. "of alone" is its rate beside the neighbour, divided by
 * that rate. Elections count in both runs.
 *
 * The bursts (revoke, start, delete and expiry) happen once, and shrink with --keys. The neighbour is measured for
 * --seconds, or until the load's last call has ended if that is later. Its latency counts from the time that a call was
 * due, and includes failed calls. "normal s" is the time from the end of the load until a second begins in which no
 * call takes more than five times the quiet p99. "refused" counts the error responses of Flotilla's nodes, including
 * those that a client has retried, but no redirects. Flotilla's elections include failed ones and leadership transfers,
 * which its metrics do not tell apart. For etcd, they are the changes of leader.
 *
 * --baseline adds the target `baseline`: the server and client of another checkout, which must be built.
 * --node-options sets NODE_OPTIONS for Flotilla's nodes, which then stop cleanly. This writes profiles:
 * --node-options='--cpu-prof --cpu-prof-dir=DIR'. Exits with 1 if a goal is missed.
 */
import { resolve } from 'node:path';
import { loads } from './lib/heavy-loads.js';
import { chooseTargets } from './lib/library-runs.js';
import { electionsOf, p99Ratio, shareOfAlone, speedOf } from './lib/neighbour-figures.js';
import { SharedStore } from './lib/shared-store.js';
import { Bars, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdVersion } from './lib/targets.js';
import { figure } from './manual/format.js';

/** The neighbour's p99, as a multiple of that on a quiet cluster. */
const slowdownMax = { large: 50, other: 20 };
/** The geometric mean of the neighbour's p99, as a ratio to that on etcd. */
const p99RatioMax = 0.5;
/** The heavy client's own speed, as a ratio to that on the baseline. */
const speedRatioMin = 0.85;
/** The heavy client's rate beside the neighbour, as a ratio to its rate alone. */
const shareOfAloneMin = 0.8;

const defaults = {
  loads: Object.keys(loads).join(),
  targets: 'flotilla,etcd3',
  seconds: 10,
  keys: 200_000,
  partitions: 12,
  baseline: '',
  'node-options': '',
};

const columns = [
  ...[['load', 6], ['target', 8], ['p50 ms'], ['p99 ms'], ['max ms'], ['x quiet'], ['failed'], ['lease'], ['normal s']],
  ...[['elections'], ['heavy client', 14], ['of alone'], ['failed'], ['refused']],
];

export async function neighbours(args) {
  const flags = parseFlags(args, defaults);
  const chosen = new Set(['quiet', ...namesIn(flags, 'loads', Object.keys(loads))]);
  const names = targetsIn(flags);
  const etcd = names.includes('etcd3') ? etcdVersion() : undefined;
  const table = new Table(columns, etcd && `Beside etcd ${etcd}`);
  const stores = [];
  const runs = [];
  try {
    for (const name of names) {
      const { keys, seconds, partitions, 'node-options': nodeOptions } = flags;
      const checkout = name === 'baseline' ? resolve(flags.baseline) : undefined;
      const store = new SharedStore(name, { keys, seconds, partitions, nodeOptions, checkout });
      stores.push(store);
      await store.start();
    }
    for (const load of chosen) {
      for (const store of stores) {
        runs.push({ load, title: loads[load].title, target: store.name, ...(await store.measure(load)) });
        table.row(cellsOf(runs.at(-1)));
      }
    }
  } finally {
    for (const store of stores) await store.close();
  }
  const summary = checkGoals(runs);
  writeReport(flags, { etcd, runs, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function targetsIn({ targets, baseline }) {
  const others = targets.split(',').filter((name) => name !== 'baseline');
  if (baseline === '' && targets.includes('baseline')) throw new Error('the target baseline needs --baseline DIR');
  const names = others.length === 0 ? [] : chooseTargets(others.join(), ['flotilla', 'etcd3']);
  return baseline === '' ? names : [...names, 'baseline'];
}

function cellsOf(run) {
  const { load, target, neighbour, slowdown, heavy, refusals } = run;
  const { p50Ms, p99Ms, maxMs, failed, isLeaseLost, recoverySeconds } = neighbour;
  const refused = refusals && Object.values(refusals).reduce((sum, count) => sum + count, 0);
  const speed = heavy.perSecond === undefined ? `${heavy.seconds.toFixed(2)} s` : `${heavy.perSecond.toFixed(2)}/s`;
  return [
    ...[load, target, ...[p50Ms, p99Ms, maxMs, slowdown].map(figure), failed, isLeaseLost ? 'LOST' : 'kept'],
    ...[
      recoverySeconds?.toFixed(1) ?? 'never',
      electionsOf(run),
      load === 'quiet' ? '-' : speed,
      shareOfAlone(run)?.toFixed(2) ?? '-',
      heavy.failed,
      refused ?? '-',
    ],
  ];
}

function checkGoals(runs) {
  const summary = new Bars();
  const own = runs.filter(({ target }) => target === 'flotilla');
  if (own.length === 0) return summary;
  console.log('');
  const total = (count) => own.reduce((sum, run) => sum + Number(count(run)), 0);
  const harm = {
    elections: total(electionsOf),
    'failed calls of the neighbour': total(({ neighbour }) => neighbour.failed),
    'lost leases of the neighbour': total(({ neighbour }) => neighbour.isLeaseLost),
  };
  for (const [what, count] of Object.entries(harm)) summary.check(what, count, 0);
  for (const run of own.filter(({ alone }) => alone !== undefined)) {
    summary.least(`${run.load}: heavy client relative to its rate alone`, shareOfAlone(run), shareOfAloneMin);
  }
  for (const { load, slowdown, heavy } of own.filter((run) => run.load !== 'quiet')) {
    summary.check(`${load}: p99 relative to quiet`, slowdown, slowdownMax[load] ?? slowdownMax.other);
    const before = runs.find((run) => run.load === load && run.target === 'baseline');
    if (before === undefined) continue;
    const speedRatio = speedOf(heavy) / speedOf(before.heavy);
    summary.least(`${load}: heavy client relative to the baseline`, speedRatio, speedRatioMin);
  }
  const ratio = p99Ratio(runs);
  if (ratio !== undefined) summary.check('p99 relative to etcd, geometric mean', ratio, p99RatioMax);
  return summary;
}
