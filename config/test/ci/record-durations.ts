/**
 * `node config/test/ci/record-durations.ts LOG` updates `durations.json` with the long files that passed in a `TEST_LOG`.
 * A file's duration is the time that it adds to a run of `.ci/run` on two cores, in seconds.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readSuite } from './suite.ts';

const cores = 2;
/** As in `.ci/run`. */
const workers = 4;

interface LoggedFile {
  readonly name: string;
  readonly durationMs: number;
  readonly cpuMs?: number;
  readonly failures: readonly string[];
}

const [log] = process.argv.slice(2);
if (log === undefined) throw new Error('usage: node config/test/ci/record-durations.ts LOG');

const seconds = new Map(readSuite(join(import.meta.dirname, '../../..')).seconds);
for (const line of readFileSync(log, 'utf8').split('\n').filter(Boolean)) {
  const file = JSON.parse(line) as LoggedFile;
  if (seconds.has(file.name) && file.failures.length === 0) seconds.set(file.name, Math.ceil(addedMs(file) / 100) / 10);
}
writeFileSync(join(import.meta.dirname, 'durations.json'), `${JSON.stringify(Object.fromEntries(seconds), null, 2)}\n`);

function addedMs({ name, durationMs, cpuMs = durationMs }: LoggedFile): number {
  if (name.includes('.long-serial.')) return durationMs;
  // These run at a low priority, so their elapsed time depends mostly on the other files.
  if (name.includes('.long-simulated.')) return cpuMs / cores;
  return Math.max(cpuMs / cores, durationMs / workers);
}
