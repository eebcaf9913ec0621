/**
 * Compares every interface, on a small and a large input, with what a user would pick instead.
 *
 *   npm run bench -- interfaces [--rows NAME,NAME] [--baseline DIR] [--no-peers] [--partitions auto] [--seconds 0.5]
 *       [--turns 4] [--turns-tools 3] [--warm-up 8] [--keys 10000] [--keys-large 200000] [--out FILE]
 *
 * --rows takes families, which are on the left, and single rows. A row that ends in 32 has that many callers.
 *
 *   sessions        session-32, session, session-save, session-large             beside connect-redis
 *   queue           add-32, add, add-large, process-32, process                  beside BullMQ
 *   embedded-queue  process-embedded                                             beside BullMQ
 *   collections     insert-32, insert, insert-many, records-100, records-all     beside etcd3
 *   keyv            keyv-set, keyv-get-many                                      beside Redis
 *   limiter         hit-32, hit                                                  beside Redis
 *   level           level-put, level-list                                        beside etcd3
 *   embedded        embedded-set-32, embedded-set, embedded-get, embedded-list,
 *                   embedded-scan, embedded-swap                                 beside classic-level
 *   open            open-new, open-full                                          beside classic-level
 *   host            handover, takeover                                           only if --rows names them
 *   script          script                                                       beside etcd3
 *   command         get, get-large                                               beside etcdctl
 *   tools           import-small, export-small, backup-small, restore-small,
 *                   import-large, export-large, backup-large, restore-large      beside etcd's tools
 *
 * Flotilla has three nodes with default settings, and one partition unless --partitions gives a number, such as 12.
 * etcd has three members. Redis is one server. All sync each write. etcd, etcdctl and Valkey or Redis must be on the
 * PATH, unless --no-peers omits them. --baseline takes a checkout that is built, and runs that as a third side.
 *
 * The sides of a loop warm up in alternating steps, for at most --warm-up seconds each, and then take --turns turns of
 * --seconds. A short program runs once to warm up, and then once in each of three times as many turns. A tool runs once
 * in each of --turns-tools turns. The large tools work on --keys-large keys, the small ones on a tenth of --keys, and
 * the other rows on at most --keys. A ratio is the median of the turns' ratios, and is above 1 if this build is faster.
 *
 * A default run takes about 10 minutes, and 15 with a baseline. Exits with 1 if a call fails, a result is wrong or a
 * goal is missed.
 */
import { baselineOf } from './lib/checkout.js';
import { families, rowsOf } from './lib/interfaces/rows.js';
import { Side } from './lib/interfaces/side.js';
import { starts } from './lib/interfaces/starts.js';
import { tools } from './lib/interfaces/tools.js';
import { inTurn, pairedRatio, ratiosOf } from './lib/pairs.js';
import { waitAtRest, waitBriefly } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { etcdAvailable, etcdMissing, etcdVersion, redisMissing, redisProgram, redisVersion } from './lib/targets.js';
import { printUnsteady, warmUp } from './lib/warm-up.js';
import { geometricMean } from './manual/format.js';

const gainMin = 0.97;
/** A backup streams, so a node's memory must not grow with the data. */
const backupGrowthMiBMax = 100;
const warmUpStepSeconds = 0.2;
/** A single run of a program varies more than a turn of a loop. */
const startsPerTurn = 3;

/**
 * For each kind of row: how a side begins it, how the sides warm up, their number of turns, and the wait before a run.
 */
const kinds = {
  loop: {
    begin: (side, row) => side.beginLoop(row),
    warmUp: (runs, row, flags) =>
      warmUp(runs, { callsMin: row.warmUpCalls, secondsMax: flags['warm-up'], stepSeconds: warmUpStepSeconds }),
    turns: (flags) => flags.turns,
    settle: (pids) => waitBriefly(pids),
  },
  start: {
    begin: (side, row) => starts[row.operation](side, row),
    /** The first run fills the caches of files and of compiled code. */
    async warmUp(runs) {
      for (const run of runs) await run();
    },
    turns: (flags) => startsPerTurn * flags.turns,
  },
  tool: {
    begin: (side, row) => tools[row.operation](side, row),
    turns: (flags) => flags['turns-tools'],
    settle: (pids, row) => (row.isLarge ? waitAtRest : waitBriefly)(pids),
  },
};

export async function interfaces(args) {
  const flags = flagsOf(args);
  const chosen = chooseRows(flags);
  const versions = flags['no-peers'] ? {} : peerVersions(chosen);
  const sides = sidesOf(flags);
  const table = new Table(columns, 'Calls per second, as medians over the turns');
  const rows = [];
  const warmUps = [];
  try {
    for (const [family, own] of Map.groupBy(chosen, (row) => row.family)) {
      // The tools start servers of their own.
      for (const side of sides) await (families[family].kind === 'tool' ? side.close() : side.stopApplication());
      for (const row of own) {
        const { runs, totals } = await measure(row, sides, flags);
        warmUps.push(...totals);
        rows.push(summaryOf(row, runs));
        table.row(cellsOf(rows.at(-1)));
      }
    }
  } finally {
    for (const side of sides) await side.close();
  }
  printUnsteady(warmUps);
  const summary = checkGoals(rows, chosen);
  writeReport(flags, { ...versions, rows, warmUps, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}

function flagsOf(args) {
  const flags = parseFlags(args, {
    rows: '',
    baseline: '',
    'no-peers': false,
    partitions: 'auto',
    seconds: 0.5,
    turns: 4,
    'turns-tools': 3,
    'warm-up': 8,
    keys: 10_000,
    'keys-large': 200_000,
  });
  for (const [name, unit] of Object.entries({ turns: 1, 'turns-tools': 1, keys: 100, 'keys-large': 1 })) {
    if (flags[name] > 0 && flags[name] % unit === 0) continue;
    throw new Error(`--${name} must be a positive ${unit === 1 ? 'integer' : `multiple of ${unit}`}`);
  }
  if (flags.seconds <= 0) throw new Error('--seconds must be positive');
  if (!/^(auto|[1-9]\d*)$/.test(flags.partitions)) throw new Error('--partitions must be auto or a positive integer');
  return flags;
}

function chooseRows(flags) {
  const all = rowsOf(flags);
  if (flags.rows === '') return all.filter((row) => row.onRequest !== true);
  const names = namesIn(flags, 'rows', [...new Set(all.flatMap(({ family, name }) => [family, name]))]);
  return all.filter(({ family, name }) => names.includes(family) || names.includes(name));
}

/** Throws before the first row if a peer's server is missing. */
function peerVersions(rows) {
  const needs = (library) => rows.some(({ family }) => families[family].sides.includes(library));
  if (needs('etcd3') && !etcdAvailable()) throw new Error(`--no-peers is needed, because ${etcdMissing}`);
  if (needs('redis') && redisProgram() === undefined) throw new Error(`--no-peers is needed, because ${redisMissing}`);
  return { etcd: needs('etcd3') ? etcdVersion() : undefined, redis: needs('redis') ? redisVersion() : undefined };
}

/** The peer is in the middle, so that reversing the order exchanges the places of the two builds. */
function sidesOf(flags) {
  const partitions = flags.partitions === 'auto' ? 'auto' : Number(flags.partitions);
  const checkout = baselineOf(flags);
  return [
    new Side('flotilla', { partitions }),
    ...(flags['no-peers'] ? [] : [new Side('peer', {})]),
    ...(checkout === undefined ? [] : [new Side('baseline', { partitions, checkout })]),
  ];
}

/** Resolves to the `runs` by the name of their side, and to the `totals` of a loop's warm-up. */
async function measure(row, allSides, flags) {
  const kind = kinds[families[row.family].kind];
  const sides = allSides.filter((side) => side.libraryOf(row) !== undefined);
  const entrants = [];
  for (const side of sides) entrants.push(await enter(side, row, kind));
  const steps = entrants.map(({ run }) => run);
  const totals = (await kind.warmUp?.(steps, row, flags)) ?? [];
  const runs = Object.fromEntries(sides.map(({ name }) => [name, []]));
  for (let turn = 1; turn <= kind.turns(flags); turn += 1) {
    for (const { name, run } of inTurn(entrants, turn)) {
      const pids = allSides.flatMap((side) => side.pids());
      // Compaction that one run leaves behind must not slow the next.
      await kind.settle?.(pids, row);
      const figures = await run(flags.seconds);
      runs[name].push({ ...figures, perSecond: figures.calls / figures.seconds });
    }
  }
  for (const { end } of entrants) await end();
  return { runs, totals: totals.map((total, at) => ({ row: row.name, target: sides[at].name, ...total })) };
}

/** Begins a row on one side. A failure of any of its steps names both. */
async function enter(side, row, kind) {
  const named = (step) =>
    Promise.try(step).catch((cause) => {
      throw new Error(`${row.name} failed on the side "${side.name}"`, { cause });
    });
  const { run, end } = await named(() => kind.begin(side, row));
  return { name: side.name, run: (seconds) => named(() => run(seconds)), end: () => named(() => end?.()) };
}

/** `ratio` compares this build with the peer, and `gain` with the baseline. */
function summaryOf({ name, family, title, callers }, runs) {
  const { flotilla, peer, baseline } = runs;
  const ratio = peer && pairedRatio(flotilla, peer);
  const gain = baseline && pairedRatio(flotilla, baseline);
  return { row: name, family, title, callers, ratio, gain, runs };
}

const columns = [
  ['row', 16],
  ['flotilla', 9],
  ['peer', 9],
  ['times peer'],
  ['baseline', 9],
  ['times baseline'],
  ['lowest'],
  ['highest'],
];

function cellsOf({ row, ratio, gain, runs: { flotilla, peer, baseline } }) {
  const rateOf = (runs) => runs && median(runs.map((run) => run.perSecond));
  const gains = baseline && ratiosOf(flotilla, baseline);
  const range = [Math.min, Math.max].map((pick) => gains && pick(...gains));
  const figures = [rateOf(flotilla), rateOf(peer), ratio, rateOf(baseline), gain, ...range];
  return [row, ...figures.map((figure) => figure?.toFixed(figure < 100 ? 2 : 0) ?? '-')];
}

function checkGoals(rows, chosen) {
  const ratios = rows.map(({ ratio }) => ratio).filter((ratio) => ratio !== undefined);
  console.log(ratios.length === 0 ? '' : `\nGeometric mean beside the peers: ${geometricMean(ratios).toFixed(2)}\n`);
  const summary = new Bars();
  for (const [at, { row, gain, runs }] of rows.entries()) {
    const { secondsMax } = chosen[at];
    const medianOf = (figure) => median(runs.flotilla.map((run) => run[figure]));
    if (gain !== undefined) summary.least(`${row}: speed relative to the baseline`, gain, gainMin);
    if (secondsMax !== undefined) summary.check(`${row}: time`, medianOf('seconds'), secondsMax, ' s');
    if (row !== 'backup-large') continue;
    summary.check(`${row}: growth of a node's memory`, medianOf('nodeGrowthMiB'), backupGrowthMiBMax, ' MiB');
  }
  return summary;
}
