/**
 * Compares `flotilla/embedded` with `classic-level` and `better-sqlite3`, and times `open` and a change of host.
 *
 *   npm run bench -- embedded [--rounds 3] [--seconds 2] [--keys 10000] [--stores LIST] [--calls LIST] [--out FILE]
 *
 * --stores: flotilla, shared (a store that uses another's socket), classic-level, better-sqlite3. The last one needs a
 * compiler, so it is not a dependency, and is left out unless you run `npm install --no-save better-sqlite3@12` first.
 * --calls: get, set, sets (100 at once), list (10 keys), scan (all keys), transaction (reads and writes two keys).
 *
 * In each round, every store gets a process and a new directory with --keys values of 256 bytes, a multiple of 100. One
 * caller repeats each call for --seconds to warm up, and as long again to be measured. All writes are synced. CPU time
 * covers all threads. A second process then reopens the directory. Opening runs from before the import until a first
 * write has succeeded, and memory is the growth of the resident set. A takeover runs from killing the host until a write
 * of another process has succeeded. A handover is the slowest write of a guest that keeps writing while the host closes.
 * The figures are medians.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { loadavg } from 'node:os';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { makeDirectory, removeDirectory } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';

const allStores = ['flotilla', 'shared', 'classic-level', 'better-sqlite3'];

/** Each call with its limit of CPU time, as a multiple of that of `classic-level`. */
const ratiosMax = { get: 3, set: 5, sets: 2, list: 5, scan: 5, transaction: 10 };

export async function embedded(args) {
  const defaults = {
    rounds: 3,
    seconds: 2,
    keys: 10_000,
    stores: allStores.filter((store) => store !== 'better-sqlite3' || hasSqlite()).join(),
    calls: Object.keys(ratiosMax).join(),
  };
  const flags = parseFlags(args, defaults);
  const [stores, calls] = [choose(flags.stores, allStores), choose(flags.calls, Object.keys(ratiosMax))];
  if (!hasSqlite()) {
    const advice = 'better-sqlite3 is missing: run "npm install --no-save better-sqlite3@12" to include it';
    if (stores.includes('better-sqlite3')) throw new Error(advice);
    console.log(advice);
  }
  const runs = Object.fromEntries(stores.map((store) => [store, { new: [], reopened: [] }]));
  const takeoversMs = [];
  const handoversMs = [];
  for (let round = 0; round < flags.rounds; round += 1) {
    for (const store of round % 2 === 0 ? stores : stores.toReversed()) {
      const directory = makeDirectory('flotilla-embedded-');
      runs[store].new.push(await turn(store, directory, { ...flags, only: calls }));
      runs[store].reopened.push(await turn(store, directory, { ...flags, only: [] }));
      if (store === 'flotilla') takeoversMs.push(await takeover(directory));
      if (store === 'flotilla') handoversMs.push(await handover(directory));
      removeDirectory(directory);
    }
  }

  const medianOf = (store, kind, pick) => median(runs[store][kind].map(pick));
  const shown = (figure) => (figure < 10 ? figure.toFixed(1) : Math.round(figure));
  for (const [figure, caption] of Object.entries({ us: 'Time a call, µs', cpuUs: 'CPU time a call, µs' })) {
    const table = new Table([['call', 12], ...stores.map((store) => [store, 8])], caption);
    for (const call of calls) {
      table.row([call, ...stores.map((store) => shown(medianOf(store, 'new', (run) => run[call][figure])))]);
    }
  }
  const opening = new Table([['store', 24], ['ready, ms'], ['CPU, ms'], ['added, MB'], ['at the end, MB']], 'Opening');
  for (const store of stores.filter((one) => one !== 'shared')) {
    for (const kind of ['new', 'reopened']) {
      const figures = ['readyMs', 'cpuMs', 'openMB', 'usedMB'].map((name) => medianOf(store, kind, (run) => run[name]));
      opening.row([`${store}, ${kind}`, ...figures.map(shown)]);
    }
  }
  console.log(`\nLoad average: ${loadavg()[0].toFixed(1)}\n`);

  const bars = new Bars();
  if (stores.includes('flotilla')) {
    for (const call of stores.includes('classic-level') ? calls : []) {
      const ratio = (run, round) => run[call].cpuUs / runs['classic-level'].new[round][call].cpuUs;
      bars.check(`CPU time against classic-level, ${call}`, medianOf('flotilla', 'new', ratio), ratiosMax[call]);
    }
    for (const kind of ['new', 'reopened']) {
      bars.check(
        `time until ready, ${kind}`,
        medianOf('flotilla', kind, (run) => run.readyMs),
        400,
        ' ms',
      );
      bars.check(
        `memory added, ${kind}`,
        medianOf('flotilla', kind, (run) => run.openMB),
        60,
        ' MB',
      );
    }
    bars.check('takeover', median(takeoversMs), 1500, ' ms');
    bars.check('handover', median(handoversMs), 300, ' ms');
  }
  writeReport(flags, { runs, takeoversMs, handoversMs, load: loadavg()[0], targets: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

function choose(list, known) {
  const names = list.split(',');
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is not one of ${known.join(', ')}`);
  return names;
}

function hasSqlite() {
  try {
    createRequire(import.meta.url).resolve('better-sqlite3');
    return true;
  } catch {
    return false;
  }
}

async function turn(store, directory, flags) {
  const program = fileURLToPath(new URL('lib/embedded-load.js', import.meta.url));
  const words = [program, store, directory, JSON.stringify(flags)];
  return JSON.parse((await promisify(execFile)(process.execPath, words)).stdout);
}

/** Starts a host, which closes when its input ends, and opens a guest in this process. */
async function hostAndGuest(directory) {
  const module = new URL('../dist/embedded/open.js', import.meta.url).href;
  const program = `
    const store = await (await import(process.argv[1])).open(process.argv[2]);
    console.log();
    process.stdin.on('end', () => store.close()).resume();`;
  const host = spawn(process.execPath, ['--input-type=module', '-e', program, module, directory]);
  await once(host.stdout, 'data');
  const store = await (await import(module)).open(directory, { shared: true, timeoutMs: 30_000 });
  await store.set('first', '');
  return { host, store };
}

async function takeover(directory) {
  const { host, store } = await hostAndGuest(directory);
  const startedAt = performance.now();
  host.kill('SIGKILL');
  await once(host, 'exit');
  await store.set('first', '');
  const ms = performance.now() - startedAt;
  await store.close();
  return ms;
}

async function handover(directory) {
  const { host, store } = await hostAndGuest(directory);
  host.stdin.end();
  let slowestMs = 0;
  do {
    const startedAt = performance.now();
    await store.set('first', '');
    slowestMs = Math.max(slowestMs, performance.now() - startedAt);
  } while (host.exitCode === null);
  await store.close();
  return slowestMs;
}
