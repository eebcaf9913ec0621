import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { straceMissing, unsyncedLogFiles, watchSyncs } from './strace.ts';
import { answeredTooEarly, parseSyncCalls } from './sync-calls.ts';

const request = { sentAt: 10, answeredAt: 20 };
const inTime = { thread: '4711', startedAt: 10, endedAt: 20, result: 0 };

test('a request passes when two of three nodes fsynced between it and its response', () => {
  expect(answeredTooEarly([request], [[inTime], [], [inTime]], 2)).toEqual([]);
});

test('an fsync that began before the request, returned after the response, or failed does not count', () => {
  const before = { ...inTime, startedAt: 9 };
  const after = { ...inTime, endedAt: 21 };
  const failed = { ...inTime, result: -1 };
  for (const call of [before, after, failed]) {
    expect(answeredTooEarly([request], [[inTime], [call], []], 2)).toEqual([
      'request 0, synced by node: true,false,false',
    ]);
  }
});

test('two fsyncs of one node are no majority', () => {
  expect(answeredTooEarly([request], [[inTime, { ...inTime, startedAt: 12 }], [], []], 2)).toHaveLength(1);
});

/** Gives each call's first and last line in place of its positions, which must be at the bounds of lines. */
function parsed(lines: readonly string[], unsynced?: readonly string[]) {
  const upTo = (count: number): string =>
    lines
      .slice(0, count)
      .map((line) => `${line}\n`)
      .join('');
  const starts = lines.map((_, index) => upTo(index).length);
  const ends = lines.map((_, index) => upTo(index + 1).length);
  return parseSyncCalls(upTo(lines.length), unsynced).map(({ thread, startedAt, endedAt, result }) => ({
    thread,
    lines: [starts.indexOf(startedAt), ends.indexOf(endedAt)],
    result,
  }));
}

test('parses strace output: complete, interrupted, failed and unfinished calls', () => {
  const calls = parsed([
    '4711  fdatasync(23</data/state/000003.log>) = 0',
    '4712  fdatasync(24</data/log/000005.log> <unfinished ...>',
    '4711  fsync(25)         = -1 EIO (Input/output error)',
    '4712  <... fdatasync resumed>) = 0',
    '4713  fdatasync(23)     = 0 (DELAYED)',
    '4711  fdatasync(23 <unfinished ...>',
    '4711  +++ killed by SIGKILL +++',
  ]);
  expect(calls).toEqual([
    { thread: '4711', lines: [0, 0], result: 0 },
    { thread: '4711', lines: [2, 2], result: -1 },
    { thread: '4712', lines: [1, 3], result: 0 },
    { thread: '4713', lines: [4, 4], result: 0 },
  ]);
});

test('a write to the Raft log is a sync, whole or interrupted, unless it failed or wrote nothing', () => {
  const calls = parsed([
    '4711  pwrite64(23</data/log/1.wal>, ""..., 4096, 8192) = 4096',
    '4712  pwrite64(24</data/log/2.wal>, ""..., 4096, 0 <unfinished ...>',
    '4711  pwrite64(23</data/log/1.wal>, ""..., 4096, 0) = -1 EIO (Input/output error)',
    '4712  <... pwrite64 resumed>) = 4096 (DELAYED)',
    '4711  pwrite64(23</data/log/1.wal>, ""..., 4096, 0) = 0',
  ]);
  expect(calls).toEqual([
    { thread: '4711', lines: [0, 0], result: 0 },
    { thread: '4711', lines: [2, 2], result: -1 },
    { thread: '4712', lines: [1, 3], result: 0 },
    { thread: '4711', lines: [4, 4], result: -1 },
  ]);
});

test('a write to a file of the Raft log that is open without O_DSYNC is no sync', () => {
  const output = [
    '4711  pwrite64(23</data/log/1.wal>, ""..., 4096, 8192) = 4096',
    '4711  pwrite64(24</data/log/2.wal>, ""..., 4096, 0) = 4096',
    '4711  fdatasync(23</data/log/1.wal>) = 0',
  ];
  expect(parsed(output, ['/data/log/1.wal', '/data/log/2.wal'])).toHaveLength(1);
  expect(parsed(output, ['/data/log/2.wal'])).toHaveLength(2);
});

test('a write to any other file is no sync, nor is one whose beginning was not seen', () => {
  const calls = parsed([
    '4711  pwrite64(21</data/HIGHWATER>, ""..., 20, 512) = 20',
    '4712  fdatasync(24</data/log/000005.log> <unfinished ...>',
    '4711  pwrite64(21</data/HIGHWATER>, ""..., 20, 0 <unfinished ...>',
    '4712  <... fdatasync resumed>) = 0',
    '4711  <... pwrite64 resumed>) = 20',
    '4712  pwrite64(21</data/HIGHWATER>, ""..., 20, 0 <unfinished ...>',
    '4712  <... pwrite64 resumed>) = 20',
    '4713  <... pwrite64 resumed>) = 4096',
  ]);
  expect(calls).toEqual([{ thread: '4712', lines: [1, 3], result: 0 }]);
});

/** Starts a sync when it gets input, and prints the size of the trace before, at its first change, and after. */
const syncer = `
  import { statSync } from 'node:fs';
  import { open } from 'node:fs/promises';
  const position = () => statSync('strace').size;
  const file = await open('file', 'w');
  console.log('ready');
  for await (const _ of process.stdin) {
    const before = position();
    const synced = file.sync();
    let during = before;
    while (during === before) during = position();
    await synced;
    console.log(JSON.stringify({ before, during, after: position() }));
  }`;

test('strace writes the start of a sync while it runs, and its result before the process continues', async ({
  skip,
}) => {
  skip(straceMissing() !== undefined, straceMissing());
  const cwd = mkdtempSync(join(tmpdir(), 'flotilla-trace-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const child = spawn(process.execPath, ['--input-type=module', '-e', syncer], { cwd });
  onTestFinished(() => void child.kill());
  await once(child.stdout, 'data');
  const watch = await watchSyncs([child.pid ?? 0], join(cwd, 'strace'));

  // On a busy machine, the process may first look after the sync has ended.
  const seen: Record<'before' | 'during' | 'after', number>[] = [];
  do {
    child.stdin.write('\n');
    seen.push(JSON.parse(String(await once(child.stdout, 'data'))) as (typeof seen)[number]);
  } while (seen.every(({ during, after }) => during === after));

  const [calls] = await watch.stop();
  expect(calls).toMatchObject(seen.map(({ before, after }) => ({ startedAt: before, endedAt: after, result: 0 })));
});

test('finds Raft log files that are open for writing without O_DSYNC', () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-log-files-'));
  const { O_CREAT, O_DSYNC, O_RDONLY, O_RDWR, O_WRONLY } = constants;
  const ways = { synced: O_RDWR | O_DSYNC, read: O_RDONLY, written: O_WRONLY, both: O_RDWR };
  const files = Object.entries(ways).map(([name, flags]) => openSync(join(directory, `${name}.wal`), flags | O_CREAT));
  files.push(openSync(join(directory, 'HIGHWATER'), O_RDWR | O_CREAT));
  try {
    const found = unsyncedLogFiles(process.pid).filter((path) => path.startsWith(directory));
    expect(found.toSorted()).toEqual([join(directory, 'both.wal'), join(directory, 'written.wal')]);
  } finally {
    files.forEach((file) => closeSync(file));
    rmSync(directory, { recursive: true });
  }
});
