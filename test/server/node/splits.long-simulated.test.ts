/** Splits on whole nodes. `test/seeded/splits.ts` has a story for each safety rule. */
import { describe, expect, test } from 'vitest';
import { sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { PrefixDeleteRequest } from '../../../src/server/service/prefix-delete/prefix-delete.ts';
import { formatPageCursor, resumeScan } from '../../../src/server/service/scan/cursor.ts';
import type { ScanEvent } from '../../../src/server/service/scan/delivery.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { keyThat } from '../../core/kv/split-partition.ts';
import { startBackup } from './backup-world.ts';
import { commit, scan } from './range-world.ts';
import { allKeys, context, moves, numbered, SplitWorld, stays } from './split-world.ts';
import { Client, committed, increments } from './transaction-world.ts';

const keys = numbered('k/', 200);

async function filled(options?: Parameters<typeof SplitWorld.start>[0]): Promise<SplitWorld> {
  const world = await SplitWorld.start(options);
  await world.fill(keys);
  return world;
}

async function grant({ client }: SplitWorld, near: string, ttlMs = 3_600_000): Promise<LeaseId> {
  const lease = await client.done(client.kv.leases.grant({ ttlMs, near: Buffer.from(near) }, context));
  return lease.type === 'lease' ? lease.id : expect.unreachable(lease.detail);
}

describe('a split', () => {
  test('keeps values, versions and TTLs, and reclaims the moved rows', async () => {
    const world = await filled();
    await world.write(put(moves, 'v', { ttlMs: 600_000 }));
    const [before, startedAt] = [await world.entry(moves), world.nodes.now()];
    await world.split();
    const after = await world.entry(moves);
    expect(after).toMatchObject({ record: before!.record, partition: 2 });
    expect(Math.abs(before!.ttlMs - after!.ttlMs - (world.nodes.now() - startedAt))).toBeLessThan(100);
    const [parent, child] = [world.stored(1), world.stored(2)];
    expect(parent.map((count, at) => count + child[at]!)).toEqual([201, 201, 201]);
    expect(Math.min(...parent, ...child)).toBeGreaterThan(70);
  });

  test('works on a single node, and splits children again', async () => {
    const world = await filled({ nodes: 1 });
    for (const partition of [1, 2, 1, 3]) await world.split(partition);
    expect(world.backend.partitions()).toEqual([1, 4, 2, 3, 5]);
    expect(await world.scan()).toEqual(keys);
  });

  test('fails no write, and pauses none for long', async () => {
    const world = await filled();
    await world.begin();
    let [count, slowestMs] = [0, 0];
    while (world.nodes.world.splits!.unfinished({ isPruned: true }) !== undefined) {
      const startedAt = world.nodes.now();
      await world.increment(moves);
      [count, slowestMs] = [count + 1, Math.max(slowestMs, world.nodes.now() - startedAt)];
    }
    expect(await world.client.values([moves])).toEqual([String(count)]);
    expect(slowestMs).toBeLessThan(100);
  });

  test.each([0, 61_000])(
    "copies the result of a session's request from %i ms earlier, so a retry applies once",
    async (ms) => {
      const world = await SplitWorld.start();
      const request = sessionKey(sessionId(1, Buffer.alloc(10)), 0, 1);
      await world.increment(moves, request);
      await world.nodes.run(ms);
      await world.split();
      await world.increment(moves, request);
      expect(await world.client.values([moves])).toEqual(['1']);
    },
  );

  test('is refused for an unknown partition, during another one, and while a replica is down', async () => {
    const world = await filled();
    expect(await world.begin(7)).toBe('There is no data partition 7 in this cluster.');
    await world.splitWithoutPruning();
    expect(await world.begin(2)).toBe('partition 2 is taking part in another split');
    world.nodes.node('n3').start();
    await world.untilDone();
    world.nodes.node('n3').kill();
    await world.nodes.run(3000);
    expect(await world.begin(2)).toBe('n3 holds partition 2, and is not up');
  });

  test.each([5, 20, 40, 80, 160, 320])('continues when all nodes lose power after %i ms', async (afterMs) => {
    const world = await filled({ settings: { snapshots: { chunkBytes: 1024 } } });
    await world.begin();
    await world.nodes.run(afterMs);
    for (const node of world.nodes.all) node.cutPower();
    for (const node of world.nodes.all) node.start();
    await world.untilDone();
    world.client = new Client(world.nodes);
    expect(await world.scan()).toEqual(keys);
  });

  test('waits for a transaction that has locked a moving key', async () => {
    const world = await filled({ partitions: 2 });
    const locked = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    const release = world.client.hold('finish 2');
    expect(await world.client.done(world.client.txn({ then: increments(locked) }))).toMatchObject(committed);
    await world.begin(2);
    await world.nodes.run(500);
    expect(world.nodes.world.splits!.count).toBe(0);
    release();
    await world.untilDone();
    expect(await world.client.values(locked)).toEqual(locked.map(() => '1'));
  });

  test('is not reported as corruption by the scrub, while or after its rows are moved', async () => {
    const world = await filled({ settings: { scrub: { everyMs: 1000 } } });
    await world.splitWithoutPruning();
    world.nodes.node('n3').start();
    await world.untilDone();
    const before = world.nodes.world.digests.count;
    await world.nodes.until(() => world.nodes.world.digests.count >= before + 12, 60_000);
    expect(world.nodes.differing).toEqual([]);
  });
});

describe('across a split', () => {
  test('a node that holds neither partition serves both', async () => {
    const world = await filled({ nodes: 5, replicationFactor: 3 });
    const outsider = new Client(world.nodes, world.nodes.others[0]);
    await world.begin();
    await world.untilOpen();
    world.client = outsider;
    expect(await world.scan()).toEqual(keys);
    expect(await outsider.done(outsider.txn({ then: increments([stays, moves]) }))).toMatchObject(committed);
  });

  test('requests that were planned before it are planned again', async () => {
    const world = await filled();
    const { client } = world;
    const useOldLayout = world.rememberLayout();
    await world.split();
    useOldLayout();
    expect(await client.done(client.txn({ then: increments([stays, moves]) }))).toMatchObject(committed);
    useOldLayout();
    await world.batch(increments([stays, moves]));
    expect(await client.values([stays, moves])).toEqual(['2', '2']);
    useOldLayout();
    expect(await world.count()).toMatchObject({ count: 202 });
    useOldLayout();
    const request = { prefix: Buffer.from('k/'), cursor: undefined, mayBeAbandoned: () => false };
    expect(await client.done(client.kv.deletePrefix(request, context))).toMatchObject({ deleted: 200 });
    expect(await world.scan()).toEqual([stays, moves].toSorted());
  });

  test.each([false, true])('a page cursor continues (reverse: %s)', async (reverse) => {
    const world = await filled();
    const { client } = world;
    const whole = prefixQuery(Buffer.from('k/'), reverse);
    const found: string[] = [];
    for (let [query, partition]: [ScanQuery | undefined, number] = [whole, 1]; query !== undefined; partition += 1) {
      const page = await client.done(
        client.kv.scanPage({ query, limit: 70 }, context, new RequestMemory(client.kv.memory)),
      );
      if (page.type !== 'page') return expect.unreachable(page.type);
      found.push(...page.items.map(({ key }) => Buffer.from(key).toString()));
      const cursor = formatPageCursor(whole, page);
      query = cursor === undefined ? undefined : (resumeScan(whole, cursor) as ScanQuery);
      await world.split(partition);
    }
    expect(found).toEqual(reverse ? keys.toReversed() : keys);
  });

  test('a stream delivers each key once', async () => {
    const world = await filled({ settings: { limits: { scanPieceKeysMax: 10 } } });
    const { client } = world;
    const request = { query: prefixQuery(Buffer.from('k/')), limit: undefined };
    const stream = client.kv.scanStream(request, context, new RequestMemory(client.kv.memory));
    if (stream.type !== 'stream') return expect.unreachable(stream.detail);
    const events = stream.events[Symbol.asyncIterator]();
    const found: string[] = [];
    for (let splits = 0; ; splits += 1) {
      const event = (await client.done(events.next())).value as ScanEvent;
      if (event.type !== 'items') return expect([event.type, found]).toEqual(['end', keys]);
      found.push(...event.items.map(({ key }) => Buffer.from(key).toString()));
      if (splits < 3) await world.split();
    }
  });

  test('a count in parts sees each key once, although its partition is split between them', async () => {
    // With spans, each partition would be counted in one step.
    const settings = { limits: { scanPieceKeysMax: 3 }, storage: { valueCacheBytes: 0 } };
    const world = await filled({ partitions: 2, settings });
    const cursors: string[] = [];
    let total = 0;
    for (let cursor: string | undefined = '0'; cursor !== undefined;) {
      const part = await world.count(cursor, 8, 'latest');
      [total, cursor] = [total + part.count, part.cursor];
      cursors.push(String(cursor));
      if (cursors.length <= 3) await world.split();
    }
    expect(total).toBe(200);
    expect(cursors[0]).toMatch(/^0\.[\w-]+$/);
    expect(cursors[1]).toMatch(/^h0(\.\d+\.[\w-]+){2}$/);
  });

  test('a prefix delete in parts leaves no key', async () => {
    const world = await SplitWorld.start();
    for (const prefix of ['a/0', 'a/1', 'a/2']) await world.fill(numbered(prefix, 900));
    const { client } = world;
    let [total, parts] = [0, 0];
    for (let cursor: string | undefined = '0'; cursor !== undefined; parts += 1) {
      const request: PrefixDeleteRequest = { prefix: Buffer.from('a/'), cursor, mayBeAbandoned: () => false };
      // Promises settle after an event. Without one, virtual time would pass during a listing that sends no message.
      world.nodes.world.scheduler.after(0, () => undefined);
      const part = await client.done(client.kv.deletePrefix(request, clientContext(8)));
      if (part.type !== 'deleted') return expect.unreachable(JSON.stringify(part));
      [total, cursor] = [total + part.deleted, part.cursor];
      if (parts < 2) await world.split();
    }
    expect([total, await world.scan(), parts > 1]).toEqual([2700, [], true]);
  });

  test('a mark from before it fails its comparison, and one from after it works', async () => {
    const world = await filled();
    const { client } = world;
    const before = await scan(client, 'z');
    await world.split();
    const after = await scan(client, 'z');
    expect([await commit(client, [before.mark]), await commit(client, [after.mark])]).toEqual([false, true]);
    await world.write(put(keyThat('moves', 'z'), 'v'));
    expect(await commit(client, [after.mark])).toBe(false);
  });

  test('a lease lists its keys, takes new ones, and deletes all of them when it expires', async () => {
    const world = await SplitWorld.start();
    const { client } = world;
    const lease = await grant(world, stays, 10_000);
    await world.batch(keys.slice(0, 20).map((key) => put(key, 'v', { lease })));
    await world.split();
    await world.split(2);
    await world.batch(keys.slice(20, 40).map((key) => put(key, 'v', { lease })));
    const shown = await client.done(client.kv.leases.getWithKeys(lease, context));
    expect('keys' in shown && shown.keys.map(String).toSorted()).toEqual(keys.slice(0, 40));
    await world.nodes.until(() => [1, 2, 3].flatMap((id) => world.stored(id)).every((count) => count === 0), 30_000);
  });

  test('leases are granted in the child, and listed with those of the parent', async () => {
    const world = await SplitWorld.start();
    const { client } = world;
    const first = await grant(world, moves);
    await world.split();
    const second = await grant(world, moves);
    const page = await client.done(client.kv.leases.list({ limit: 10, after: undefined }, context));
    expect('leases' in page && page.leases.map(({ id }) => id)).toEqual([first, second]);
    expect([first.home, second.home]).toEqual([1, 2]);
  });

  test('a lock keeps its holder and its queue, and its tokens rise', async () => {
    const world = await SplitWorld.start();
    const { client } = world;
    const [holder, waiter] = [await grant(world, stays), await grant(world, stays)];
    const acquire = (lease: LeaseId) =>
      client.start(
        client.kv.locks.acquire({ name: moves, lease, value: Buffer.alloc(0), waitMs: 60_000, stay: false }, context),
      );
    const first = await client.done(acquire(holder));
    const tokens = [first.type === 'granted' && first.token];
    const waiting = acquire(waiter).then((second) => tokens.push(second.type === 'granted' && second.token));
    await world.nodes.run(100);
    await world.split();
    expect(tokens).toHaveLength(1);
    await client.done(client.kv.leases.revoke(holder, context));
    await client.done(waiting);
    await client.done(client.kv.leases.revoke(waiter, context));
    const third = await client.done(acquire(await grant(world, moves)));
    tokens.push(third.type === 'granted' && third.token);
    expect(tokens).toEqual([...new Set(tokens.map(Number))].sort((one, other) => one - other));
  });

  test.each([
    ['all keys', allKeys],
    ['one key', { type: 'key', bytes: Buffer.from(moves) } as const],
  ])('a watch of %s gets every event once, live or from an earlier cursor', async (_, target) => {
    const world = await SplitWorld.start({ nodes: 5, replicationFactor: 3 });
    const live = [await world.watch(target), await world.watch(target, { at: world.nodes.others[0] as NodeId })];
    const from = live[0]!.cursor;
    for (const [value, partition] of [
      ['a', 1],
      ['b', 2],
      ['c', 1],
    ] as const) {
      await world.write(put(moves, value));
      await world.begin(partition);
      await world.untilDone();
      await world.nodes.run(10_000);
    }
    await world.write(put(moves, 'd'));
    const watches = [...live, await world.watch(target, { from })];
    await world.nodes.run(3000);
    for (const { events } of watches)
      expect(events).toEqual(['a', 'b', 'c', 'd'].map((value) => `put ${moves}=${value}`));
  });

  test('backups that are taken throughout have each key once', async () => {
    const world = await filled({ settings: { snapshots: { chunkBytes: 512 } } });
    await world.begin();
    let taken = 0;
    while (world.nodes.world.splits!.unfinished({ isPruned: true }) !== undefined) {
      const { outcome } = await world.nodes.done(startBackup(world.nodes, 'n2'), 60_000);
      expect(
        typeof outcome === 'string' ? outcome : outcome.map(({ key }) => Buffer.from(key).toString()).toSorted(),
      ).toEqual(keys);
      taken += 1;
    }
    expect(taken).toBeGreaterThan(2);
    expect(
      world.nodes
        .node('n2')
        .replica(2 as PartitionId)
        ?.range().isOpen,
    ).toBe(true);
  });
});
