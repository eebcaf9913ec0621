/** Tests the preloaded disk fault library: free space, rejected writes, delays and power cuts. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type DiskConditions, FaultyDisks } from '../tools/chaos/disk.ts';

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
  const setMsPerKiB = (ms) =>
    fs.writeSync(fs.openSync(process.env.CHAOS_DISK_CONTROL, 'r+'), Uint32Array.of(ms * 1000), 0, 4, 28);
`;

/** The tests raise the cost per KiB until bytes that are wrongly charged take this long, which no busy machine adds. */
const wronglyChargedMs = 40_000;

/** Runs a program on such a disk, and returns its output and the remaining free space. */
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

test('statfs reports the free space, which writes reduce and deletions restore; a write that does not fit fails', () => {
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

test('a file with several links returns its space once, with the last of them', () => {
  const story = run(
    { freeBytes: 100 * KiB },
    `fs.writeFileSync('a', Buffer.alloc(60 * 1024));
     fs.linkSync('a', 'b');
     for (const name of ['a', 'b']) {
       fs.unlinkSync(name);
       say(free());
     }`,
  );
  expect(story.said).toEqual([40 * KiB, 100 * KiB]);
});

test('a slow disk delays each sync by a fixed time and by its new bytes, and charges no byte twice', () => {
  const story = run(
    { syncDelayMs: 20, syncMsPerKiB: 10 },
    `const file = fs.openSync('a', 'w');
     for (const addedKiB of [0, 10]) {
       fs.writeSync(file, Buffer.alloc(addedKiB * 1024));
       say(msOf(() => fs.fdatasyncSync(file)));
     }
     setMsPerKiB(${wronglyChargedMs / 10});
     say(msOf(() => fs.fdatasyncSync(file)));`,
  );
  const took = story.said as number[];
  // A busy machine can only add time.
  for (const [index, leastMs] of [20, 120, 20].entries()) expect(took[index]).toBeGreaterThanOrEqual(leastMs);
  expect(took[2]).toBeLessThan(wronglyChargedMs);
});

test('a write with O_DSYNC takes the time of a sync of its own bytes', () => {
  const story = run(
    { syncDelayMs: 20, syncMsPerKiB: 10 },
    `const file = openSynced('a');
     for (const KiB of [20, 1, 20]) say(msOf(() => writeAt(file, KiB, 0)));
     setMsPerKiB(${wronglyChargedMs / 20});
     say(msOf(() => fs.fdatasyncSync(file)));
     const other = fs.openSync('b', 'w');
     say(msOf(() => writeAt(other, 20, 0)));
     say(msOf(() => fs.writeSync(file, 'x', 0)));`,
  );
  const took = story.said as number[];
  for (const [index, leastMs] of [220, 30, 220, 20, 0].entries()) expect(took[index]).toBeGreaterThanOrEqual(leastMs);
  for (const index of [3, 4, 5]) expect(took[index]).toBeLessThan(wronglyChargedMs);
});

test('a write with O_DSYNC fails without effect on a failing or full disk', () => {
  const script = `
    const file = openSynced('a');
    say(codeOf(() => writeAt(file, 1, 0)));
    say(fs.statSync('a').size);
    const other = fs.openSync('b', 'w');
    say(codeOf(() => writeAt(other, 1, 0)));`;
  expect(run({ failing: true }, script).said).toEqual(['EIO', 0, 'done']);
  expect(run({ full: true }, script).said).toEqual(['ENOSPC', 0, 'ENOSPC']);
});

test('a power cut keeps writes with O_DSYNC, and drops unsynced ones', () => {
  const story = run(
    {},
    `const file = openSynced('a');
     const other = fs.openSync('b', 'w');
     writeAt(other, 5, 0);
     // On another thread, as a node does.
     fs.write(file, Buffer.alloc(3 * 1024), 0, 3 * 1024, 0, () => {
       writeAt(file, 1, 0);
       say(process.cwd());
     });`,
  );
  expect(disks.cutPower(String(story.said[0]))).toEqual({ kept: 3 * KiB, cut: 5 * KiB });
});

test('without a limit the real disk is used', () => {
  const story = run({}, `fs.writeFileSync('a', 'x'); fs.unlinkSync('a'); say(free() > 0);`);
  expect(story).toEqual({ said: [true], left: undefined });
});

test('the limit also applies to LevelDB', () => {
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
