/** The records of an interrupted snapshot survive a restart for a while, and can be compared with the sender's. */
import { expect, test } from 'vitest';
import type { Storage } from '../../../src/core/ports/storage.ts';
import { groupKey, RecordKind } from '../../../src/storage/format/keys.ts';
import { openMemoryStorage, type MemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import {
  append,
  entries,
  hardState,
  installOf,
  logWrite,
  p1,
  present,
  put,
  settled,
  stage,
  stateOf,
  transferFrom,
  value,
} from '../building.ts';

const snapshotResumeMs = 30_000;

async function sourceWith(text: string): Promise<Storage> {
  const source = await openMemoryStorage({ automatic: true });
  const values = Object.fromEntries(Array.from({ length: 600 }, (_, n) => [`k${1000 + n}`, text]));
  await append(source, logWrite(p1, { hardState: hardState(1), entries: entries(1, 8, 1) }));
  const writes = Object.keys(values).map((key) => put(key, text));
  source.stageState(p1, writes, stateOf(values, 8));
  await settled(source);
  return source;
}

/** The power fails after `chunks` are staged. */
async function interrupted(chunks: readonly Buffer[]): Promise<{ target: MemoryStorage; clock: VirtualClock }> {
  const clock = new VirtualClock();
  const first = await openMemoryStorage({ automatic: true });
  await first.beginSnapshot(p1);
  for (const chunk of chunks) await first.stageSnapshotChunk(p1, chunk);
  const target = await first.crash({ startCount: 2, snapshotResumeMs, after: clock.after.bind(clock) });
  await clock.advance(1000);
  return { target, clock };
}

async function matches(source: Storage, target: Storage): Promise<boolean> {
  const { last, digest } = present(await target.resumeSnapshot(p1));
  const snapshot = source.openSnapshot(p1);
  const expected = present(await snapshot.digestThrough(last, () => true));
  snapshot.close();
  return Buffer.from(expected).equals(digest);
}

test('a transfer continues after the records that are durable', async () => {
  const source = await sourceWith('one');
  const transfer = await transferFrom(source, p1, 4000);
  const { target, clock } = await interrupted(transfer.chunks.slice(0, 3));
  await clock.advance(snapshotResumeMs - 1001);
  expect(await matches(source, target)).toBe(true);
  await clock.advance(snapshotResumeMs);
  for (const chunk of transfer.chunks.slice(3)) await target.stageSnapshotChunk(p1, chunk);
  await target.completeSnapshot(p1, transfer.machineState, undefined, 600);
  await append(target, installOf(p1, transfer));
  expect([value(target, p1, 'k1000'), value(target, p1, 'k1599')]).toEqual(['one', 'one']);
});

test('a snapshot that was complete but not installed is no longer marked as complete when it is resumed', async () => {
  const clock = new VirtualClock();
  const first = await openMemoryStorage({ automatic: true });
  await stage(first, p1, await transferFrom(await sourceWith('one'), p1));
  const target = await first.crash({ startCount: 2, snapshotResumeMs, after: clock.after.bind(clock) });
  await clock.until(target.resumeSnapshot(p1), 1000);
  const mark = groupKey(p1, RecordKind.stagedSnapshot).toString('latin1');
  expect([first.records.state.has(mark), target.records.state.has(mark)]).toEqual([true, false]);
});

test('the digests differ if a chunk is missing, or the records are of another state', async () => {
  const source = await sourceWith('one');
  const { chunks } = await transferFrom(source, p1, 4000);
  expect(await matches(source, (await interrupted(chunks.filter((_, at) => at !== 1))).target)).toBe(false);
  expect(await matches(await sourceWith('two'), (await interrupted(chunks)).target)).toBe(false);
});

test('the records are deleted if no transfer resumes in time', async () => {
  const { chunks } = await transferFrom(await sourceWith('one'), p1, 4000);
  const { target, clock } = await interrupted(chunks);
  expect(target.records.state.size).toBeGreaterThan(600);
  await clock.advance(snapshotResumeMs + 1000);
  expect(target.records.state.size).toBeLessThan(20);
  expect(await target.resumeSnapshot(p1)).toBeUndefined();
});

test('a new transfer deletes them at once, reports that progress, and is not swept later', async () => {
  const { target, clock } = await interrupted((await transferFrom(await sourceWith('one'), p1, 4000)).chunks);
  let steps = 0;
  await clock.until(
    target.beginSnapshot(p1, () => (steps += 1)),
    1000,
  );
  expect([steps, target.records.state.size < 20]).toEqual([3, true]);
  const transfer = await transferFrom(await sourceWith('two'), p1, 4000);
  await stage(target, p1, transfer);
  await clock.advance(2 * snapshotResumeMs);
  await append(target, installOf(p1, transfer));
  expect(value(target, p1, 'k1000')).toBe('two');
});

test('corrupt records are not resumed, and closing leaves no timer', async () => {
  const { chunks } = await transferFrom(await sourceWith('one'), p1, 4000);
  const { target, clock } = await interrupted(chunks);
  const copy = await target.openCopy();
  const [key, record] = present([...target.records.state].find(([name]) => name.endsWith('k1300')));
  target.records.state.set(key, Buffer.alloc(record.length));
  expect((await clock.until(target.resumeSnapshot(p1), 1000)).outcome).toBeUndefined();
  await Promise.all([target.close(), copy.close()]);
  expect(clock.pendingTimers()).toBe(0);
});
