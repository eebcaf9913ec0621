/**
 * Measures how long `open` of `flotilla/embedded` takes, and how much memory it adds.
 *
 *   npm run bench -- embedded [--rounds 5] [--keys 10000] [--out FILE]
 *
 * Each round starts two processes. The first opens a new directory, writes --keys values of 256 bytes and reads them
 * back; the second reopens it and does the same. The time runs from before the import until a first write has
 * succeeded. Memory is the growth of the resident set since before the import. The figures are medians.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { makeDirectory, removeDirectory } from './lib/processes.js';
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';

const program = `
  const [module, directory, keys] = process.argv.slice(1);
  const [startedAt, cpu, rss] = [performance.now(), process.cpuUsage(), process.memoryUsage.rss()];
  const addedMB = () => (process.memoryUsage.rss() - rss) / 1e6;
  const store = await (await import(module)).open(directory);
  await store.set('first', '');
  const { user, system } = process.cpuUsage(cpu);
  const ready = { readyMs: performance.now() - startedAt, cpuMs: (user + system) / 1000, openMB: addedMB() };
  const value = 'x'.repeat(256);
  await Promise.all(Array.from({ length: 64 }, async (_, caller) => {
    for (let n = caller; n < Number(keys); n += 64) await store.set('key/' + n, value).then(() => store.get('key/' + n));
  }));
  console.log(JSON.stringify({ ...ready, usedMB: addedMB() }));
  await store.close();
`;

export async function embedded(args) {
  const flags = parseFlags(args, { rounds: 5, keys: 10_000 });
  const runs = { new: [], reopened: [] };
  for (let round = 0; round < flags.rounds; round += 1) {
    const directory = makeDirectory('flotilla-embedded-');
    for (const figures of Object.values(runs)) figures.push(await measure(directory, flags.keys));
    removeDirectory(directory);
  }
  const table = new Table([['directory', 10], ['ready, ms'], ['CPU, ms'], ['added, MB'], ['after the calls, MB']]);
  const medianOf = (kind, name) => Math.round(median(runs[kind].map((figures) => figures[name])));
  for (const kind of Object.keys(runs)) {
    table.row([kind, ...['readyMs', 'cpuMs', 'openMB', 'usedMB'].map((name) => medianOf(kind, name))]);
  }
  const bars = new Bars();
  for (const kind of Object.keys(runs)) {
    bars.check(`time until ready, ${kind}`, medianOf(kind, 'readyMs'), 1000, ' ms');
    bars.check(`memory added, ${kind}`, medianOf(kind, 'openMB'), 100, ' MB');
  }
  writeReport(flags, { runs, targets: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

async function measure(directory, keys) {
  const module = new URL('../dist/embedded/open.js', import.meta.url).href;
  const words = ['--input-type=module', '-e', program, module, directory, String(keys)];
  return JSON.parse((await promisify(execFile)(process.execPath, words)).stdout);
}
