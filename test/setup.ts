/** Runs before each test file, steadies distances, and makes fast-check and `Math.random` follow the seed. */
import { basename } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { beforeEach, expect } from 'vitest';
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
