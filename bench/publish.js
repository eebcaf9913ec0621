/**
 * Runs the comparisons with other stores, and saves their results as one run.
 *
 *   npm run bench -- publish [--resume] [--attempts 3] [--directory DIR [--quick]]
 *
 * It runs ycsb, everyday, fleet, cold, client, distance, neighbours and interfaces with their default methods, each in a
 * process of its own. That needs etcd, etcdctl, Valkey or Redis, and an idle machine for one to two hours.
 *
 * A benchmark runs again, up to --attempts times in all, if it ends without results, fails its host check, or finds
 * the host changed since the first benchmark. A missed goal is published like any other figure. The attempts are kept
 * in bench/results/attempts/. Only when every benchmark has succeeded are the files in bench/results/ replaced. Then
 * `npm run docs` updates the manual.
 *
 * --resume continues a run that was interrupted or ran out of attempts, on the same machine and with the same build.
 * --directory replaces bench/results. --quick tries the procedure in a few minutes, and gives meaningless figures.
 * Exits with 1 if nothing was published.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { faultsAt } from './lib/host-faults.js';
import { measureHost } from './lib/host.js';
import { published, resultsDirectory } from './lib/published.js';
import { machine, parseFlags, sleep } from './lib/report.js';
import { Series } from './lib/series.js';
import { etcdAvailable, etcdMissing, etcdVersion, redisMissing, redisProgram } from './lib/targets.js';

const calmChecksMax = 6;
const calmPauseMs = 5000;

export async function publish(args) {
  const flags = parseFlags(args, { resume: false, attempts: 3, directory: resultsDirectory, quick: false });
  const directory = resolve(flags.directory);
  if (!(Number.isInteger(flags.attempts) && flags.attempts > 0))
    throw new Error('--attempts must be a positive integer');
  if (flags.out !== undefined) throw new Error('publish saves several files: use --directory instead of --out');
  if (flags.quick && directory === resultsDirectory) throw new Error('--quick needs a --directory of its own');
  if (!etcdAvailable()) throw new Error(etcdMissing);
  if (redisProgram() === undefined) throw new Error(redisMissing);
  const method = flags.quick ? 'quick' : 'default';
  const conditions = { machine: machine(), build: buildDigest(), 'version of etcd': etcdVersion(), method };
  const series = new Series(directory, conditions, flags);
  const missing = await series.complete(Object.keys(published), flags.attempts, async (name, file) => {
    await waitForCalmHost(series.first);
    await runBenchmark(name, [...(flags.quick ? published[name].split(' ') : []), '--out', file]);
  });
  if (missing.length > 0) {
    console.log(`\nNothing was published. Add --resume to repeat only ${missing.join(', ')}.`);
    process.exitCode = 1;
    return;
  }
  console.log('');
  for (const [name, { summary, bars }] of series.publish()) {
    for (const { what, kept } of summary ?? bars) if (!kept) console.log(`MISSED in ${name}: ${what}`);
  }
  console.log(`Saved the results in ${directory}.`);
}

/** An attempt on a disturbed host would only waste its minutes. If the host stays so, the attempt reports it. */
async function waitForCalmHost(first) {
  for (let check = 0; check < calmChecksMax; check += 1) {
    const faults = faultsAt('now', await measureHost(), first);
    if (faults.length === 0) return;
    console.log(`Waiting for the host: ${faults.join('; ')}.`);
    await sleep(calmPauseMs);
  }
}

async function runBenchmark(name, args) {
  console.log(`\n=== ${name} ===`);
  const startedAt = performance.now();
  const program = fileURLToPath(new URL('run.js', import.meta.url));
  const child = spawn(process.execPath, [program, name, ...args], { stdio: ['ignore', 'inherit', 'inherit'] });
  // After SIGKILL, the benchmark could not stop its nodes.
  const stop = () => child.kill('SIGTERM');
  process.on('exit', stop);
  await once(child, 'exit');
  process.off('exit', stop);
  console.log(`=== ${name} took ${((performance.now() - startedAt) / 60_000).toFixed(1)} minutes ===`);
}

function buildDigest() {
  const dist = fileURLToPath(new URL('../dist', import.meta.url));
  const files = readdirSync(dist, { recursive: true }).filter((file) => /\.c?js$/.test(file));
  const hash = createHash('sha256');
  for (const file of files.toSorted((one, other) => one.localeCompare(other, 'en')))
    hash.update(readFileSync(join(dist, file)));
  return hash.digest('hex');
}
