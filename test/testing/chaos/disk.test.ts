/** The library that stands between a node and its disk: what it says is free, what it refuses, and what it gives back. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type DiskConditions, FaultyDisks } from '../../../src/testing/chaos/disk.ts';

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'flotilla-disk-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

let disks: FaultyDisks;
beforeEach((context) => {
  const prepared = FaultyDisks.prepare(directory);
  if (typeof prepared === 'string') return context.skip(`${prepared}: the library was NOT tried`);
  disks = prepared;
  return undefined;
});

const KiB = 1024;
const prelude = `
  const fs = require('node:fs');
  const say = (what) => console.log(JSON.stringify(what));
  const free = () => { const { bavail, bsize } = fs.statfsSync('.'); return bavail * bsize; };
  const codeOf = (work) => { try { work(); return 'done'; } catch (error) { return error.code; } };
  const msOf = (work) => { const from = performance.now(); work(); return performance.now() - from; };
  const { O_CREAT, O_DSYNC, O_WRONLY } = fs.constants;
  const openSynced = (name) => fs.openSync(name, O_CREAT | O_DSYNC | O_WRONLY);
  const writeAt = (file, KiB, at) => fs.writeSync(file, Buffer.alloc(KiB * 1024), 0, KiB * 1024, at);
`;

/** What a program says that runs on such a disk, and what is left of its room. */
function run(disk: Partial<DiskConditions>, script: string): { readonly said: unknown[]; readonly left: unknown } {
  const environment = disks.environment('n1');
  disks.set('n1', disk);
  const { status, stdout, stderr } = spawnSync(process.execPath, ['-e', prelude + script], {
    cwd: mkdtempSync(join(directory, 'work-')),
    env: { ...process.env, ...environment, NODE_PATH: join(process.cwd(), 'node_modules') },
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(stderr);
  const said = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
  return { said, left: disks.freeBytes('n1') };
}

test('statfs says what is free; what is written is taken off, what does not fit is refused, what is removed is given back', () => {
  const story = run(
    { freeBytes: 100 * KiB },
    `say(free());
     fs.writeFileSync('a', Buffer.alloc(60 * 1024));
     say(free());
     say(codeOf(() => fs.writeFileSync('b', Buffer.alloc(50 * 1024))));
     say(free());
     const file = fs.openSync('a', 'r+');
     say(codeOf(() => fs.writeSync(file, Buffer.alloc(60 * 1024), 0, 60 * 1024, 0)));
     say(free());
     fs.unlinkSync('a');
     say(free());`,
  );
  expect(story.said).toEqual([100 * KiB, 40 * KiB, 'ENOSPC', 40 * KiB, 'done', 40 * KiB, 100 * KiB]);
  expect(story.left).toBe(100 * KiB);
});

test('a slow disk takes its time for each sync, and for what is to be synced, but for nothing twice', () => {
  const story = run(
    { syncDelayMs: 20, syncMsPerKiB: 10 },
    `const file = fs.openSync('a', 'w');
     for (const addedKiB of [0, 10, 0]) {
       fs.writeSync(file, Buffer.alloc(addedKiB * 1024));
       say(msOf(() => fs.fdatasyncSync(file)));
     }`,
  );
  const took = story.said as number[];
  // A busy machine adds to each of them, and takes nothing away.
  for (const [index, leastMs] of [20, 120, 20].entries()) expect(took[index]).toBeGreaterThanOrEqual(leastMs);
  expect(took[2]).toBeLessThan(took[1] ?? 0);
});

test('a write to a file opened with O_DSYNC takes the time of a sync, for what it writes and nothing else', () => {
  const story = run(
    { syncDelayMs: 20, syncMsPerKiB: 10 },
    `const file = openSynced('a');
     for (const KiB of [20, 1, 20]) say(msOf(() => writeAt(file, KiB, 0)));
     say(msOf(() => fs.fdatasyncSync(file)));
     const other = fs.openSync('b', 'w');
     say(msOf(() => writeAt(other, 20, 0)));`,
  );
  const took = story.said as number[];
  for (const [index, leastMs] of [220, 30, 220, 20, 0].entries()) expect(took[index]).toBeGreaterThanOrEqual(leastMs);
  for (const index of [1, 3, 4]) expect(took[index]).toBeLessThan(220);
});

test('on a failing disk such a write fails and has done nothing, and on a full one it is refused', () => {
  const script = `
    const file = openSynced('a');
    say(codeOf(() => writeAt(file, 1, 0)));
    say(fs.statSync('a').size);
    const other = fs.openSync('b', 'w');
    say(codeOf(() => writeAt(other, 1, 0)));`;
  expect(run({ failing: true }, script).said).toEqual(['EIO', 0, 'done']);
  expect(run({ full: true }, script).said).toEqual(['ENOSPC', 0, 'ENOSPC']);
});

test('a power cut leaves what such writes wrote, and nothing of others that no sync followed', () => {
  const story = run(
    {},
    `const file = openSynced('a');
     const other = fs.openSync('b', 'w');
     writeAt(other, 5, 0);
     // As a node does it: on another thread.
     fs.write(file, Buffer.alloc(3 * 1024), 0, 3 * 1024, 0, () => {
       writeAt(file, 1, 0);
       say(process.cwd());
     });`,
  );
  expect(disks.cutPower(String(story.said[0]))).toEqual({ kept: 3 * KiB, cut: 5 * KiB });
});

test('without a bound all is as it is', () => {
  const story = run({}, `fs.writeFileSync('a', 'x'); fs.unlinkSync('a'); say(free() > 0);`);
  expect(story).toEqual({ said: [true], left: undefined });
});

test('LevelDB meets it as any program does', () => {
  const story = run(
    { freeBytes: 200 * KiB },
    `const { ClassicLevel } = require('classic-level');
     (async () => {
       const level = new ClassicLevel('db', { valueEncoding: 'buffer' });
       await level.open();
       const put = (key, bytes) => level.put(key, Buffer.alloc(bytes), { sync: true }).then(() => 'done', (error) => error.cause?.message ?? error.message);
       say(await put('a', 100 * 1024));
       say(await put('b', 150 * 1024));
     })();`,
  );
  expect(story.said).toEqual(['done', expect.stringMatching(/No space left on device/)]);
  expect(story.left).toBeLessThan(100 * KiB);
});
