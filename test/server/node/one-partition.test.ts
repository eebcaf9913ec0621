/** The one partition of a cluster that was created with `auto` takes what twelve take, and a split refuses none of it. */
import { expect, test } from 'vitest';
import { KeyQueues } from '../../../src/cluster/replica/write/key-queues.ts';
import { defaults, type Config } from '../../../src/config/config.ts';
import { MiB } from '../../../src/config/declaration.ts';
import { partitionLimits } from '../../../src/cluster/host/partition-limits.ts';
import { put, touch } from '../../core/kv/partition.ts';
import { commit, scan } from './range-world.ts';
import { context, numbered, SplitWorld } from './split-world.ts';
import type { NodesOptions } from './world.ts';

const { logKeepEntries, logKeepBytes, logBytesMax } = defaults.raft;
const largeKeys = numbered('{large}', 6);

function start(options: NodesOptions = {}): Promise<SplitWorld> {
  const settings = { raft: { logKeepEntries, logKeepBytes, logBytesMax } };
  return SplitWorld.start({ nodes: 1, replicationFactor: 1, partitions: 'auto', settings, ...options });
}

async function writeLarge(world: SplitWorld): Promise<void> {
  for (const key of largeKeys) {
    await world.write(put(key, 'x'.repeat(MiB)));
    await world.nodes.run(500);
  }
}

const touchLarge = ({ client }: SplitWorld) => commit(client, [], { then: largeKeys.map((key) => touch(key, 1e7)) });

test('a range holds although 6 MiB were written elsewhere', async () => {
  const world = await start();
  const { mark } = await scan(world.client, 'range/');
  await writeLarge(world);
  expect(await commit(world.client, [mark], { then: [put('range/a', 'v')] })).toBe(true);
  expect(await commit(world.client, [mark])).toBe(false);
});

test('a transaction touches 6 MiB, before and after a split', async () => {
  const world = await start();
  await writeLarge(world);
  expect(await touchLarge(world)).toBe(true);
  await world.split();
  expect(await touchLarge(world)).toBe(true);
});

test('3,000 keys are removed within half a second of their expiry', async () => {
  const world = await start();
  for (const prefix of ['a', 'b', 'c']) {
    await world.batch(numbered(prefix, 1000).map((key) => put(key, 'v', { ttlMs: 2000 })));
    await world.nodes.run(100);
  }
  expect(world.stored(1)).toEqual([3000]);
  await world.nodes.run(2400);
  expect(world.stored(1)).toEqual([0]);
});

test('1,000 leases that expire together end within two ticks', async () => {
  const { client, nodes } = await start();
  const grants = Array.from({ length: 1000 }, () => client.kv.leases.grant({ ttlMs: 3000 }, context));
  await client.done(Promise.all(grants));
  const count = (): number => client.node.replica(1 as never)!.activeLeases();
  expect(count()).toBe(1000);
  await nodes.untilEvent(() => count() < 1000, 5000);
  await nodes.run(2 * defaults.raft.tickMs);
  expect(count()).toBe(0);
});

test('many keys get twelve times the space to wait for locks, but one key gets no more', () => {
  const admitted = (keys: number): number => {
    const queues = new KeyQueues(12);
    const member = { slots: 1, isPrepare: false };
    let count = 0;
    for (; queues.hasCapacity(String(count % keys), member); count += 1) queues.join(String(count % keys), member);
    return count;
  };
  expect(admitted(1)).toBe(1024);
  expect(admitted(1000)).toBeGreaterThan(11 * 2048);
});

test('running replicas share the sweeps and the log after splits, and keep the limits that refuse requests', () => {
  let changed = (): void => undefined;
  const map = { partitions: [] as never[], forming: [], onChange: (listener: () => void) => (changed = listener) };
  const limits = partitionLimits({ config: defaults as Config, isAuto: true, map, activeLevel: 6 });
  const kept = { pendingRequestsMax: 49_152, uncommittedBytesMax: 192 * MiB, idempotencyEntriesMax: 12_000_000 };
  for (const [count, shared] of [
    [1, { sweepItemsUnhurried: 1200, sweepPercent: 100, logKeepBytes: 192 * MiB, logBytesMax: 768 * MiB }],
    [2, { sweepItemsUnhurried: 600, sweepPercent: 90, logKeepBytes: 96 * MiB, logBytesMax: 384 * MiB }],
    [16, { sweepItemsUnhurried: 100, sweepPercent: 15, logKeepBytes: 64 * MiB, logBytesMax: 256 * MiB }],
  ] as const) {
    map.partitions.length = count;
    changed();
    expect(limits).toMatchObject({ ...kept, ...shared, limitFactor: 12 });
  }
});
