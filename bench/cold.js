/**
 * Compares calls on more data than the caches of values and keys hold, through the client library and etcd3.
 *
 *   npm run bench -- cold [--rows NAME,NAME] [--targets flotilla,spread,etcd3] [--keys 500000] [--leases 8000]
 *       [--partitions 1] [--seconds 1] [--turns 3] [--warm-up 30] [--baseline DIR] [--out FILE]
 *
 * The rows are load, count-10000, count-100, list-10, list-100, list-1000, keys-1000, scan, get, insert, revoke and
 * delete. `load` always runs, because it writes the keys, with values of 256 bytes. One more row runs only if --rows
 * names it, and without etcd: `restart` overwrites keys right after a restart of all nodes.
 *
 * `flotilla` has --partitions partitions, and `spread` has twelve. Both have spread leaders. --baseline adds the server
 * and client of another built checkout, with --partitions partitions, and compares `flotilla` with it turn by turn.
 *
 * A row divides the keys into parts, and visits them in random order, none twice. Each target first warms up with
 * 5,000 calls, or 20,000 with several callers, unless its share of the parts or --warm-up seconds end sooner. Then the
 * targets take --turns turns in alternating order, each for --seconds or until its share is used up. `delete` has two
 * turns and no warm-up.
 *
 * Exits with 1 if a call fails or a goal is missed.
 */
import { below, numbersBelow } from './lib/application.js';
import { baselineOf } from './lib/checkout.js';
import { Helper } from './lib/helper.js';
import { chooseTargets } from './lib/library-runs.js';
import { inTurn, pairedRatio } from './lib/pairs.js';
import { cpuSeconds, waitAtRest, waitBriefly } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdVersion, startEtcd, startFlotilla } from './lib/targets.js';
import { warmUpCalls, warmUpSecondsMax } from './lib/warm-up.js';
import { geometricMean } from './manual/format.js';

const geometricMeanMin = 1.15;
/** With such a number of keys, no part lies in two folders. */
const keysUnit = 50_000;
const burstLeases = 2000;
const allTargets = ['flotilla', 'spread', 'etcd3'];
const spreadPartitions = 12;
const loneWarmUpCalls = 5000;
const plainReads = ['list', 'listKeys', 'get'];

/** A call covers `size` keys or leases. `goal` is the least throughput as a ratio to etcd3. */
export function rowsOf({ keys, leases }) {
  const folderKeys = (2 * keys) / 5;
  const folder = `delete a prefix of ${folderKeys.toLocaleString('en-US')} keys`;
  const revoke = 'revoke 2,000 leases at once';
  return {
    load: { title: 'load 500 keys with a batch', operation: 'load', size: 500, callers: 4, isWhole: true, goal: 1 },
    'count-10000': { title: 'first count of 10,000 keys', operation: 'count', size: 10_000, goal: 1 },
    // In the other order, the short counts would leave the results of the long ones in memory.
    'count-100': { title: 'first count of 100 keys', operation: 'count', size: 100 },
    'list-10': { title: 'list 10 keys', operation: 'list', size: 10, goal: 0.9 },
    'list-100': { title: 'list 100 keys', operation: 'list', size: 100, goal: 0.9 },
    'list-1000': { title: 'list 1,000 keys', operation: 'list', size: 1000, goal: 0.9 },
    'keys-1000': { title: 'list 1,000 keys without values', operation: 'listKeys', size: 1000 },
    scan: { title: 'scan 10,000 keys', operation: 'list', size: 10_000, goal: 0.7 },
    get: { title: 'get', operation: 'get', size: 1, callers: 16 },
    insert: { title: 'set a new key', operation: 'insert', size: 1, callers: 16 },
    revoke: { title: revoke, operation: 'revoke', size: burstLeases, items: leases, goal: 1.5 },
    restart: { title: 'overwrite after a restart', operation: 'overwrite', size: 1, callers: 64 },
    delete: { title: folder, operation: 'deleteFolder', size: folderKeys, goal: 0.5 },
  };
}

const allRows = Object.keys(rowsOf({ keys: 0 }));
const defaultRows = allRows.filter((name) => name !== 'restart');

export async function cold(args) {
  const flags = flagsOf(args);
  const chosen = ['load', ...namesIn(flags, 'rows', allRows)];
  const rows = Object.entries(rowsOf(flags)).filter(([name]) => chosen.includes(name));
  const names = [...chooseTargets(flags.targets, allTargets), ...(flags.baseline ? ['baseline'] : [])];
  const columns = [['calls/s', 9], ['client µs/key'], ['servers µs/key'], ['ratio'], ['times baseline']];
  const table = new Table([['call', 34], ['target', 8], ...columns], 'Medians over the turns');
  const sides = [];
  const runs = [];
  const medians = [];
  try {
    for (const name of names) sides.push(await startSide(name, flags));
    for (const [name, row] of rows) {
      const own = await takeTurns({ name, callers: 1, items: flags.keys, ...row }, sides, flags);
      const byTarget = mediansOf(own.filter(({ turn }) => turn > 0));
      runs.push(...own);
      medians.push({ row: name, title: row.title, callers: row.callers ?? 1, byTarget });
      for (const [target, one] of Object.entries(byTarget)) {
        const figures = [one.perSecond, one.clientCpuMicros, one.serverCpuMicros, one.ratio, one.gain];
        table.row([row.title, target, ...figures.map((figure) => figure?.toFixed(2) ?? '')]);
      }
    }
  } finally {
    for (const side of sides) await side.stop();
  }
  const summary = checkGoals(medians, rowsOf(flags));
  const etcd = names.includes('etcd3') ? etcdVersion() : undefined;
  writeReport(flags, { etcd, runs, medians, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function flagsOf(args) {
  const flags = parseFlags(args, {
    rows: defaultRows.join(','),
    targets: allTargets.join(','),
    keys: 10 * keysUnit,
    leases: 4 * burstLeases,
    partitions: 1,
    seconds: 1,
    turns: 3,
    'warm-up': warmUpSecondsMax,
    baseline: '',
  });
  for (const [name, unit] of Object.entries({ keys: keysUnit, leases: burstLeases, partitions: 1, turns: 1 })) {
    if (flags[name] > 0 && flags[name] % unit === 0) continue;
    throw new Error(`--${name} must be a positive ${unit === 1 ? 'integer' : `multiple of ${unit}`}`);
  }
  if (flags.seconds <= 0 || flags['warm-up'] <= 0) throw new Error('--seconds and --warm-up must be positive');
  return flags;
}

/** A cluster, and the process of its client. etcd3 talks to etcd's leader. */
async function startSide(name, flags) {
  const { keys } = flags;
  const partitions = name === 'spread' ? spreadPartitions : flags.partitions;
  const library = name === 'etcd3' ? name : 'flotilla';
  const checkout = name === 'baseline' ? baselineOf(flags) : undefined;
  const target = await (name === 'etcd3' ? startEtcd() : startFlotilla({ partitions, checkout }));
  const helper = new Helper('cold-load.js');
  const urls = async () => target.cluster?.nodes.map(({ url }) => url) ?? [await target.leaderUrl()];
  return {
    name,
    pids: target.pids,
    cluster: target.cluster,
    async ask(job) {
      try {
        return await helper.ask({ library, urls: await urls(), checkout, keys, ...job });
      } catch (cause) {
        throw new Error(`${name} failed in ${job.operation ?? job.job}`, { cause });
      }
    },
    async stop() {
      await helper.stop();
      await target.close();
    },
  };
}

async function takeTurns(row, allSides, { turns, seconds, 'warm-up': warmUpSeconds }) {
  const { name, operation, size, callers, items } = row;
  const sides = allSides.filter(({ cluster }) => name !== 'restart' || cluster !== undefined);
  if (name === 'revoke') for (const side of sides) await side.ask({ job: 'grant', count: items, size });
  const parts = shuffled(Math.floor(items / size));
  // Turn 0 warms up, if there are enough parts for it.
  const firstTurn = parts.length > 2 ? 0 : 1;
  const shares = Math.min(parts.length, turns + 1 - firstTurn);
  const runs = [];
  for (let share = 0; share < shares; share += 1) {
    const turn = firstTurn + share;
    const job = { job: 'callEach', operation, size, callers, parts: parts.filter((_, at) => at % shares === share) };
    const limited =
      turn > 0
        ? { ...job, seconds }
        : { ...job, seconds: warmUpSeconds, parts: job.parts.slice(0, callers > 1 ? warmUpCalls : loneWarmUpCalls) };
    for (const side of inTurn(sides, turn)) {
      // Compaction that one run leaves behind must not slow the next.
      await (plainReads.includes(operation) ? waitBriefly : waitAtRest)(allSides.flatMap((each) => each.pids()));
      if (name === 'restart') await restart(side.cluster);
      const run = await measure(side, row.isWhole ? job : limited);
      runs.push({ row: name, turn, target: side.name, ...run });
    }
  }
  return runs;
}

async function measure(side, job) {
  const cpuBefore = cpuSeconds(side.pids());
  const { calls, seconds, cpuMicros } = await side.ask(job);
  return {
    calls,
    perSecond: calls / seconds,
    clientCpuMicros: cpuMicros / (calls * job.size),
    serverCpuMicros: ((cpuSeconds(side.pids()) - cpuBefore) * 1e6) / (calls * job.size),
  };
}

async function restart(cluster) {
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await cluster.waitReady();
}

/** The numbers below `count` in random order (Fisher and Yates). */
function shuffled(count) {
  const numbers = numbersBelow(count);
  for (let at = count - 1; at > 0; at -= 1) {
    const other = below(at + 1);
    [numbers[at], numbers[other]] = [numbers[other], numbers[at]];
  }
  return numbers;
}

/** A `ratio` is the median throughput divided by etcd3's. The `gain` over the baseline is paired turn by turn. */
function mediansOf(runs) {
  const byTarget = {};
  const runsByTarget = Object.groupBy(runs, (run) => run.target);
  for (const [target, own] of Object.entries(runsByTarget)) {
    const medianOf = (figure) => [figure, median(own.map((run) => run[figure]))];
    byTarget[target] = Object.fromEntries(['perSecond', 'clientCpuMicros', 'serverCpuMicros'].map(medianOf));
  }
  const { flotilla, baseline } = runsByTarget;
  if (flotilla !== undefined && baseline !== undefined) byTarget.flotilla.gain = pairedRatio(flotilla, baseline);
  const { etcd3, ...others } = byTarget;
  if (etcd3 !== undefined) for (const own of Object.values(others)) own.ratio = own.perSecond / etcd3.perSecond;
  return byTarget;
}

function checkGoals(medians, rows) {
  const summary = new Bars();
  console.log('');
  const compared = medians.filter(({ byTarget }) => byTarget.flotilla?.ratio !== undefined);
  for (const { row, byTarget } of compared) {
    const { goal } = rows[row];
    if (goal !== undefined) summary.least(`${row}: throughput relative to etcd3`, byTarget.flotilla.ratio, goal);
  }
  if (compared.length === defaultRows.length) {
    const mean = geometricMean(compared.map(({ byTarget }) => byTarget.flotilla.ratio));
    summary.least('geometric mean of the ratios', mean, geometricMeanMin);
  }
  return summary;
}
