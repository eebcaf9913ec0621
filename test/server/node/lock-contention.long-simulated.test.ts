/** Hot keys, short deadlines and stuck transactions on whole nodes, in virtual time. */
import { describe, expect, test } from 'vitest';
import { outcomeFailure } from '../../../src/server/http/outcome-failure.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { TransactionRecord } from '../../../src/core/kv/intents.ts';
import { TransactionTable } from '../../../src/core/kv/transaction-table.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { TransactionTimers } from '../../../src/cluster/replica/expiry/transaction-timers.ts';
import type { Replica } from '../../../src/cluster/replica/replica.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import type { SimNode } from '../../tools/simulator/world/sim-node.ts';
import { put } from '../../core/kv/partition.ts';
import { Client, committed, increments, start, unresolved } from './transaction-world.ts';
import type { Nodes } from './world.ts';

const p2 = 2 as PartitionId;

function delayLinks(nodes: Nodes, ms: number): void {
  for (const from of nodes.all) for (const to of nodes.all) nodes.network.clog(from.nodeId, to.nodeId, ms);
}

function leaderOf(nodes: Nodes, partition: number): SimNode {
  return nodes.all.find((node) => node.replica(partition as PartitionId)?.leads === true)!;
}

function times<T>(count: number, create: (n: number) => T): T[] {
  return Array.from({ length: count }, (_, n) => create(n));
}

test('a hot pair of keys commits as fast for many callers as for few, and the excess is refused early', async () => {
  async function run(callers: number) {
    const { nodes, keys } = await start();
    const client = new Client(nodes, leaderOf(nodes, 1).nodeId);
    delayLinks(nodes, 20);
    const [countsFrom, endsAt] = [nodes.now() + 3000, nodes.now() + 9000];
    const counts = { committed: 0, refusedEarly: 0, refusedLate: 0, other: 0 };
    const call = async (): Promise<void> => {
      while (nodes.now() < endsAt) {
        const startedAt = nodes.now();
        const { type } = await client.txn({ then: increments(keys.slice(0, 2)) }, undefined, 1900);
        const refusal = nodes.now() - startedAt < 100 ? 'refusedEarly' : 'refusedLate';
        const kind = type === 'done' ? 'committed' : type === 'conflict' ? refusal : 'other';
        if (kind === 'other' || (nodes.now() >= countsFrom && nodes.now() < endsAt)) counts[kind] += 1;
        if (type !== 'done')
          await new Promise<void>((resolve) => nodes.world.scheduler.after(300, () => client.node.run(resolve)));
      }
    };
    await client.done(Promise.all(times(callers, call)));
    return counts;
  }
  const [few, many] = [await run(4), await run(100)];
  expect(many.committed).toBeGreaterThan(0.9 * few.committed);
  expect(many.refusedLate).toBeLessThan(many.refusedEarly / 10);
  expect([few.other, many.other]).toEqual([0, 0]);
});

test.each([5, 20, 60, 100, 140, 200, 260])(
  'a transaction with %i ms ends decided and frees its keys',
  async (timeoutMs) => {
    const { nodes, keys } = await start();
    delayLinks(nodes, 20);
    for (const { nodeId } of nodes.all) {
      const client = new Client(nodes, nodeId);
      const outcome = await client.done(client.txn({ then: increments(keys.slice(0, 2)) }, undefined, timeoutMs));
      expect(['done', 'no_leader']).toContain(outcome.type);
      await nodes.run(outcome.type === 'done' ? 600 : 400);
      expect(unresolved(nodes)).toBe(0);
    }
  },
);

test('the queued transactions of a dead coordinator do not each lock the key for their timeout', async () => {
  const { nodes, keys } = await start();
  const home = leaderOf(nodes, 1);
  const dead = new Client(nodes, nodes.all.find((node) => node !== home)!.nodeId);
  const other = new Client(nodes, home.nodeId);
  const then = increments(keys.slice(0, 2));
  dead.hold('prepare 2');
  for (let n = 0; n < 4; n += 1) void dead.txn({ then }, undefined, 20_000);
  await nodes.run(50);
  dead.node.kill();
  const { outcome, tookMs } = await nodes.done(other.txn({ then }, undefined, 20_000), 20_000);
  expect(outcome).toMatchObject(committed);
  expect(tookMs).toBeLessThan(2500);
});

describe('while a transaction is stuck', () => {
  /** Prepares keys of partition 2 for a home that does not exist, and so never responds. */
  async function stuck(count = 1, ttlMs?: number) {
    const world = await start({ settings: { state: { sweepItemsUnhurried: 4 } } });
    const { nodes } = world;
    const leader = leaderOf(nodes, 2);
    const client = new Client(nodes, leader.nodeId);
    const locked = times(count, (n) => client.keys(`stuck${n}-`)[1]);
    if (ttlMs !== undefined) await client.done(client.txn({ then: locked.map((key) => put(key, '1', { ttlMs })) }));
    const id = { home: 99, revision: 1 };
    const send = (body: Buffer) => client.done(leader.execute({ type: 'write', partition: p2, body }, routing(nodes)));
    const share = { type: 'transaction', compare: [], then: increments(locked), otherwise: [] } as const;
    const settings = { timeoutMs: 2000, readBytesMax: 1000, waits: true, failsEarly: true, request: undefined };
    await send(encodeCommand({ type: 'two_phase', step: 'prepare', id, share, ...settings }));
    const release = () => send(encodeCommand({ type: 'two_phase', step: 'abort', id }));
    return { ...world, client, leader, replica: leader.replica(p2) as Replica, key: locked[0]!, release };
  }

  const routing = (nodes: Nodes) => ({ route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 }) as const;

  test('writes of its key stay out of the log, and fail unapplied, naming the key, whatever their deadline', async () => {
    const { nodes, replica, key } = await stuck();
    const { lastIndex } = replica.status();
    for (const { nodeId } of nodes.all) {
      const client = new Client(nodes, nodeId);
      for (const timeoutMs of [10, 20, 30, 70, 120, 500]) {
        const outcome = await client.done(client.write(put(key, 'v'), timeoutMs));
        expect(outcomeFailure(outcome, 'write', '')).toMatchObject({
          code: 'txn_conflict',
          detail: expect.stringContaining(`"${key}"`) as unknown,
        });
      }
    }
    expect(replica.status().lastIndex).toBe(lastIndex);
  });

  test('its waiters do not count as waiting for the disk', async () => {
    const { nodes, client, leader, key, release } = await stuck();
    const waiting = [];
    // Other writes let the node measure its disk.
    for (let n = 0; n < 900; n += 1) {
      waiting.push(client.write(put(key, 'v')));
      if (n % 10 === 0) waiting.push(client.write(put(client.keys(`free${n}-`)[1], 'v')));
      if (n % 10 === 0) await nodes.run(5);
    }
    nodes.slow.add(leader.nodeId);
    waiting.push(client.write(put(client.keys('slow')[1], 'v')));
    await nodes.run(400);
    nodes.slow.clear();
    const free = client.write(put(client.keys('last')[1], 'v'));
    expect((await nodes.done(free)).tookMs).toBeLessThan(50);
    await release();
    const outcomes = await client.done(Promise.all([free, ...waiting]));
    expect(new Set(outcomes.map(({ type }) => type))).toEqual(new Set(['done']));
  });

  test('its waiters leave room for those of other keys, and only a few stay for long', async () => {
    const { nodes, client, other, keys, key } = await stuck();
    let refused = 0;
    for (let n = 0; n < 1500; n += 1) void client.read(key, 30_000).then(() => (refused += 1));
    const resume = other.hold('finish 2');
    expect(await other.done(other.txn({ then: increments(keys.slice(0, 2)) }))).toMatchObject(committed);
    const reading = client.read(keys[1]);
    await nodes.run(50);
    resume();
    expect(await client.done(reading)).toBe('1');
    await nodes.run(3000);
    expect(1500 - refused).toBe(256);
  });

  test('a transaction that needs its key waits without locking other keys', async () => {
    const { nodes, client, other, keys, key, release } = await stuck();
    await nodes.run(3000);
    const waiting = client.txn({ then: increments([keys[0], key]) }, undefined, 20_000);
    for (let n = 0; n < 5; n += 1) {
      await nodes.run(700);
      expect(await other.done(other.write(put(keys[0], '0'), 200))).toMatchObject({ type: 'done' });
    }
    await release();
    expect(await client.done(waiting)).toMatchObject(committed);
  });

  test('a request may ask not to wait for it', async () => {
    const { nodes, other, key } = await stuck();
    const target = { key: Buffer.from(key), failOnStall: true };
    for (const request of [{ type: 'read' }, { type: 'write', body: encodeCommand(put(key, 'v')) }] as const) {
      const { outcome, tookMs } = await nodes.done(
        other.start(other.node.execute({ ...request, ...target }, routing(nodes))),
      );
      expect(outcome).toMatchObject({ type: 'conflict', stalled: true });
      expect(tookMs).toBeLessThan(request.type === 'read' ? 600 : 10);
    }
  });

  test('a prefix delete removes the other keys, and waits for its key last', async () => {
    const { nodes, client, replica, key, release } = await stuck();
    const others = ['stuck-', 'stuck~'].map((prefix) => client.keys(prefix)[1]);
    await client.done(client.txn({ then: increments(others) }));
    await nodes.run(1000);
    const request = { prefix: Buffer.from('stuck'), cursor: undefined, mayBeAbandoned: () => false };
    const remove = () => client.start(client.kv.deletePrefix(request, clientContext(1000)));
    const cause = { outcome: { type: 'conflict', key: Buffer.from(key) } };
    expect(await client.done(remove())).toMatchObject({ type: 'incomplete', deleted: 2, cause });
    expect(replica.machineState().keys).toBe(0);
    const removing = remove();
    await nodes.run(100);
    await release();
    expect(await client.done(removing)).toMatchObject({ type: 'deleted' });
  });

  test('its expired keys neither hold up the sweep of others nor cost log entries', async () => {
    const { nodes, client, replica, release } = await stuck(6, 200);
    await client.done(client.write(put(client.keys('free')[1], 'v', { ttlMs: 300 })));
    await nodes.run(1000);
    const { lastIndex } = replica.status();
    await nodes.run(2000);
    expect([replica.machineState().keys, replica.status().lastIndex]).toEqual([6, lastIndex]);
    await release();
    await nodes.run(1000);
    expect(replica.machineState().keys).toBe(0);
  });
});

test('commits that wait for an unavailable participant do not delay the other records of their home', () => {
  const timed = (revision: number) => ({ id: { home: 1, revision }, at: 0, timeoutMs: 0 });
  const commit = (revision: number, partition: number): TransactionRecord => ({
    type: 'commit',
    ...timed(revision),
    decision: { branch: 'then', participants: [{ partition, revision }] },
  });
  const intent = {
    type: 'intent',
    ...timed(202),
    revision: 202,
    generation: 1,
    keys: [],
    share: Buffer.alloc(0),
  } as const;
  const table = new TransactionTable([...times(200, (n) => commit(n + 1, 2)), commit(201, 3), intent]);
  const resolving: number[] = [];
  new TransactionTimers({
    partition: 1 as PartitionId,
    state: { transactions: () => table },
    limitFactor: 1,
    now: () => 1,
    onTransactionOverdue: (_, { id }) => new Promise(() => resolving.push(id.revision)),
    onFailure: () => undefined,
  }).tick();
  expect(resolving.slice(64)).toEqual([201, 202]);
});
