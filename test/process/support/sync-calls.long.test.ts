import { closeSync, constants, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { unsyncedLogFiles } from './strace.ts';
import { answeredTooEarly, parseSyncCalls, type SyncCall } from './sync-calls.ts';

const request = { sentAt: 10, answeredAt: 20 };
const inTime = { startedAt: 11, endedAt: 19, result: 0 };

test('a request passes when two of three nodes fsynced between it and its response', () => {
  expect(answeredTooEarly([request], [[inTime], [], [inTime]], 2)).toEqual([]);
});

test('an fsync that began before the request, returned after the response, or failed does not count', () => {
  const before = { startedAt: 9, endedAt: 19, result: 0 };
  const after = { startedAt: 11, endedAt: 21, result: 0 };
  const failed = { startedAt: 11, endedAt: 19, result: -1 };
  for (const call of [before, after, failed]) {
    expect(answeredTooEarly([request], [[inTime], [call], []], 2)).toEqual([
      'request 0 was answered after 10.00 ms, fsynced by 1',
    ]);
  }
});

test('two fsyncs of one node are no majority', () => {
  expect(answeredTooEarly([request], [[inTime, { ...inTime, startedAt: 12 }], [], []], 2)).toHaveLength(1);
});

const start = 1_700_000_000_000;

/** Makes the times relative to `start`. */
function parsed(lines: readonly string[]): SyncCall[] {
  return parseSyncCalls(lines.join('\n')).map(({ startedAt, endedAt, result }) => ({
    startedAt: Number((startedAt - start).toFixed(3)),
    endedAt: Number((endedAt - start).toFixed(3)),
    result,
  }));
}

test('parses strace output: complete, interrupted, failed and unfinished calls', () => {
  const calls = parsed([
    '4711  1700000000.000100 fdatasync(23</data/state/000003.log>) = 0 <0.000500>',
    '4712  1700000000.001000 fdatasync(24</data/log/000005.log> <unfinished ...>',
    '4711  1700000000.001500 fsync(25)         = -1 EIO (Input/output error) <0.000100>',
    '4712  1700000000.003000 <... fdatasync resumed>) = 0 <0.002000>',
    '4713  1700000000.003500 fdatasync(23)     = 0 (DELAYED) <0.005000>',
    '4711  1700000000.004000 fdatasync(23 <unfinished ...>',
    '4711  1700000000.005000 +++ killed by SIGKILL +++',
  ]);
  expect(calls).toEqual([
    { startedAt: 0.1, endedAt: 0.6, result: 0 },
    { startedAt: 1.5, endedAt: 1.6, result: -1 },
    { startedAt: 1, endedAt: 3, result: 0 },
    { startedAt: 3.5, endedAt: 8.5, result: 0 },
  ]);
});

test('a write to the Raft log is a sync, whole or interrupted, unless it failed or wrote nothing', () => {
  const calls = parsed([
    '4711  1700000000.000100 pwrite64(23</data/log/1.wal>, ""..., 4096, 8192) = 4096 <0.000500>',
    '4712  1700000000.001000 pwrite64(24</data/log/2.wal>, ""..., 4096, 0 <unfinished ...>',
    '4711  1700000000.001500 pwrite64(23</data/log/1.wal>, ""..., 4096, 0) = -1 EIO (Input/output error) <0.000100>',
    '4712  1700000000.003000 <... pwrite64 resumed>) = 4096 (DELAYED) <0.002000>',
    '4711  1700000000.004000 pwrite64(23</data/log/1.wal>, ""..., 4096, 0) = 0 <0.000100>',
  ]);
  expect(calls).toEqual([
    { startedAt: 0.1, endedAt: 0.6, result: 0 },
    { startedAt: 1.5, endedAt: 1.6, result: -1 },
    { startedAt: 1, endedAt: 3, result: 0 },
    { startedAt: 4, endedAt: 4.1, result: -1 },
  ]);
});

test('a write to a file of the Raft log that is open without O_DSYNC is no sync', () => {
  const output = [
    '4711  1700000000.000100 pwrite64(23</data/log/1.wal>, ""..., 4096, 8192) = 4096 <0.000500>',
    '4711  1700000000.001000 pwrite64(24</data/log/2.wal>, ""..., 4096, 0) = 4096 <0.000500>',
    '4711  1700000000.002000 fdatasync(23</data/log/1.wal>) = 0 <0.000500>',
  ].join('\n');
  expect(parseSyncCalls(output, ['/data/log/1.wal', '/data/log/2.wal'])).toHaveLength(1);
  expect(parseSyncCalls(output, ['/data/log/2.wal'])).toHaveLength(2);
});

test('a write to any other file is no sync, nor is one whose beginning was not seen', () => {
  const calls = parsed([
    '4711  1700000000.000100 pwrite64(21</data/HIGHWATER>, ""..., 20, 512) = 20 <0.000500>',
    '4712  1700000000.001000 fdatasync(24</data/log/000005.log> <unfinished ...>',
    '4711  1700000000.001500 pwrite64(21</data/HIGHWATER>, ""..., 20, 0 <unfinished ...>',
    '4712  1700000000.003000 <... fdatasync resumed>) = 0 <0.002000>',
    '4711  1700000000.003500 <... pwrite64 resumed>) = 20 <0.002000>',
    '4712  1700000000.004000 pwrite64(21</data/HIGHWATER>, ""..., 20, 0 <unfinished ...>',
    '4712  1700000000.004500 <... pwrite64 resumed>) = 20 <0.000500>',
    '4713  1700000000.005000 <... pwrite64 resumed>) = 4096 <0.000500>',
  ]);
  expect(calls).toEqual([{ startedAt: 1, endedAt: 3, result: 0 }]);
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
