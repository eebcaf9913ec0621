/** Runs before each test file, steadies distances, measures CPU time, and makes fast-check and `Math.random` follow the seed. */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { afterAll, beforeEach, expect } from 'vitest';
import { seed, seededRandom } from './seed.ts';
import './steady-distances.ts';

fc.configureGlobal({ seed });

// A shared worker runs this file again for each test file, and keeps its testers.
const hasTesters = Symbol.for('flotilla.hasTesters');
if (!(hasTesters in globalThis)) expect.addEqualityTesters([equalBytes]);
Reflect.set(globalThis, hasTesters, true);

/** Vitest takes microseconds for each byte. It still decides whenever Node's stricter comparison fails. */
function equalBytes(one: unknown, other: unknown): true | undefined {
  return (one instanceof Uint8Array && other instanceof Uint8Array && isDeepStrictEqual(one, other)) || undefined;
}

let random = seededRandom(basename(expect.getState().testPath ?? ''));
Math.random = () => random.next();

// A test draws the same numbers whether it runs alone or after others.
beforeEach(({ task }) => {
  random = seededRandom(task.fullName);
});

// For `config/test/ci/record-durations.ts`.
if (process.platform === 'linux') {
  const beforeMs = cpuMs();
  afterAll(({}, file) => void Object.assign(file.meta, { cpuMs: cpuMs() - beforeMs }));
}

/** The user and system time of this process and of its children that have exited. */
function cpuMs(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ');
  return fields.slice(11, 15).reduce((sum, ticks) => sum + 10 * Number(ticks), 0);
}
