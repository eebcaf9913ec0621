/** The figures about disk space in a node's statistics. */
import { expect, test } from 'vitest';
import { sleep } from '../../../src/base/clock.ts';
import { statsRpc } from '../../../src/cluster/admin/node-stats.ts';
import { SpaceFigures } from '../../../src/cluster/admin/space-figures.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { VirtualClock } from '../virtual-clock.ts';

const MiB = 2 ** 20;

/** A node with one replica of 100 MiB, whose tables take 19 MiB. One memtable holds the last 5%. */
function node() {
  const clock = new VirtualClock();
  const state = { bytes: 100 * MiB, measureMs: 1, measurements: 0, fails: false };
  const tableBytes = async () => {
    state.measurements += 1;
    await sleep(clock, state.measureMs);
    if (state.fails) throw new Error('the storage is closed');
    return 19 * MiB;
  };
  const figures = new SpaceFigures({
    storage: { tableBytes },
    config: { writeBufferBytes: 5 * MiB, compression: true },
    clock,
    spareBytesOf: (freeBytes) => freeBytes - 1032 * MiB,
    totals: () => new Map([[1 as PartitionId, { keys: 0, bytes: state.bytes }]]),
  });
  return { clock, state, ask: () => clock.until(figures.current(1100 * MiB), 1000) };
}

test('a replica counts with its tables and its share of a memtable', async () => {
  expect((await node().ask()).outcome).toEqual({ spareBytes: 68 * MiB, replicaBytes: 20 * MiB, compression: true });
});

test('polling reuses a measurement for 100 times its duration, and follows the growth of the data', async () => {
  const { clock, state, ask } = node();
  state.measureMs = 50;
  await ask();
  state.bytes *= 2;
  await clock.advance(4999);
  expect(await ask()).toMatchObject({ tookMs: 0, outcome: { replicaBytes: 40 * MiB } });
  await clock.advance(1);
  expect((await ask()).outcome.replicaBytes).toBeLessThan(20 * MiB);
  expect(state.measurements).toBe(2);
  expect(clock.pendingTimers()).toBe(0);
});

test('a disk that hangs delays one response briefly, and is measured again a minute after it responds', async () => {
  const { clock, state, ask } = node();
  state.measureMs = 30_000;
  expect(await ask()).toMatchObject({ tookMs: 100, outcome: { replicaBytes: 100 * MiB } });
  expect((await ask()).tookMs).toBe(0);
  expect(state.measurements).toBe(1);
  await clock.advance(90_000);
  expect((await ask()).outcome.replicaBytes).toBe(20 * MiB);
  expect(state.measurements).toBe(2);
});

test('a replica that cannot be measured counts at its plain size', async () => {
  const { state, ask } = node();
  state.fails = true;
  expect((await ask()).outcome.replicaBytes).toBe(100 * MiB);
});

test('the figures of a peer may be negative, absent or malformed', () => {
  const seconds = { bounds: [], counts: [0] };
  const others = { version: '1', uptimeMs: 1, timeMs: 1, memoryBytes: 1, fsync: { seconds } };
  const decode = (space: unknown) =>
    statsRpc.decodeResponse({ ...others, requests: { total: 0, errors: 0, seconds }, space });
  const space = { spareBytes: -1, replicaBytes: 2, compression: false };
  expect(decode(space)).toMatchObject({ space });
  for (const change of [{ spareBytes: 0.5 }, { spareBytes: '1' }, { replicaBytes: -1 }, { compression: 1 }]) {
    expect(decode({ ...space, ...change })).toMatchObject({ version: '1', space: undefined });
  }
  expect(decode(undefined)).toMatchObject({ version: '1', space: undefined });
});
