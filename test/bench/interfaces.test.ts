/** The rows of `npm run bench -- interfaces`, their checks and their tables. The stores here are stand-ins. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { families, rowsOf } from '../../bench/lib/interfaces/rows.js';
import { pairedRatio } from '../../bench/lib/pairs.js';
import { interfaces } from '../../bench/manual/interfaces.js';
import { runOnce, type BenchRow } from './support/loop.ts';

const rows = rowsOf({ keys: 100, 'keys-large': 1000 }) as (BenchRow & { onRequest?: true })[];

test('the help names every family and row', () => {
  const [help = ''] = readFileSync(new URL('../../bench/interfaces.js', import.meta.url), 'utf8').split('*/');
  const words = help.split(/[\s,]+/);
  expect(rows.flatMap(({ family, name }) => [family, name]).filter((word) => !words.includes(word))).toEqual([]);
});

const nothing = (): Promise<void> => Promise.resolve();
const idleStore = { set: nothing, get: nothing, swap: nothing, list: () => [], getMany: () => [] };
const idleSessions = {
  load: () => ({ cookie: {}, visits: 0, note: 'x'.repeat(256), touch: nothing }),
  touch: nothing,
  save: nothing,
  remainingMs: () => 3_600_000,
};
const idleCollection = { insert: nothing, insertMany: nothing, list: () => [], counts: () => [0, 0, 0] };
const idleQueue = {
  add: nothing,
  unfinished: () => 8,
  /** Starts the jobs, and completes none. */
  work(handler: () => void) {
    for (let job = 0; job < 8; job += 1) handler();
    return nothing;
  },
};

/** By the name of a row, a client that reports success and does no work. */
const idlers: Record<string, unknown> = {
  session: idleSessions,
  'session-save': idleSessions,
  add: () => idleQueue,
  process: () => idleQueue,
  insert: () => idleCollection,
  'insert-many': () => idleCollection,
  'records-100': () => idleCollection,
  'keyv-get-many': idleStore,
  hit: { hit: () => 0 },
  'embedded-get': idleStore,
  'embedded-set': idleStore,
  'embedded-scan': idleStore,
  'embedded-swap': idleStore,
};

test.each(rows.filter(({ name }) => name in idlers))('a side that does nothing fails the row $name', async (row) => {
  await expect(runOnce(row, () => idlers[row.name])).rejects.toMatchObject({ code: 'ERR_ASSERTION' });
});

test('a ratio is paired turn by turn, so a host that slows down does not change it', () => {
  const runsOf = (...rates: number[]) => rates.map((perSecond) => ({ perSecond }));
  expect(pairedRatio(runsOf(200, 100, 20), runsOf(100, 10, 10))).toBe(2);
});

test('the manual shows rates for the loops, and times for the programs', () => {
  const run = (seconds: number) => [{ seconds, perSecond: 1 / seconds, memoryMiB: 60.2, nodeGrowthMiB: 12 }];
  const saved = rows
    .filter(({ onRequest }) => onRequest !== true)
    .map((row) => ({ ...row, row: row.name, ratio: 0.025, runs: { flotilla: run(0.04), peer: run(0.001) } }));
  const shown = interfaces({ rows: saved });
  expect(shown).toContain(`| Sessions | get and touch | ${families.sessions.peer} | 32 | 25 | 1,000 | 0.025 |`);
  expect(shown).toContain("| Command | `backup` of 1,000 keys | etcd's tools | 40 | 1 | 0.025 |");
  expect(shown).toContain('a node grows by 12 MiB');
  expect(shown).not.toMatch(/undefined|NaN/);
});
