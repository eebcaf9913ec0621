/** Transactions across partitions on whole nodes, in virtual time, with chosen steps delayed, repeated or lost. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { Comparison } from '../../../src/core/kv/commands/transaction.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { anonymous } from '../../../src/server/service/access.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import type { SimNode } from '../../tools/simulator/world/sim-node.ts';
import { del, get, increment, put, touch } from '../../core/kv/partition.ts';
import { Client, committed, increments, start, unresolved } from './transaction-world.ts';
import type { Nodes } from './world.ts';

function compare(key: string, tests: Partial<Comparison>): Comparison {
  return {
    key: Buffer.from(key),
    exists: undefined,
    revision: undefined,
    version: undefined,
    value: undefined,
    ...tests,
  };
}

test('runs the branch that all comparisons select, and returns results in request order', async () => {
  const { nodes, client, keys } = await start();
  const [a, b, c] = keys;
  const parts = {
    compare: [compare(b, { exists: false }), compare(a, { exists: false })],
    then: [put(c, 'c'), put(b, 'b', { ttlMs: 60_000 }), get(c), increment(a)],
    otherwise: [del(b), get(a), touch(c, 1000)],
  };
  const first = await client.done(client.txn(parts));
  const results = [{ type: 'put' }, { type: 'put' }, { record: { value: Buffer.from('c') } }, { type: 'value' }];
  expect(first).toMatchObject({ result: { succeeded: true, results } });
  expect(await client.values(keys)).toEqual(['1', 'b', 'c']);
  const written = first.type === 'done' && first.result.type === 'transaction' ? first.result.results[1] : undefined;
  if (first.type !== 'done' || written?.type !== 'put') throw new Error('expected a put');
  expect(Math.abs(written.expiresAt - first.logTime - 60_000)).toBeLessThan(100);
  const byVersion = await client.done(client.txn({ compare: [compare(b, { version: written })], then: [get(b)] }));
  expect(byVersion).toMatchObject(committed);

  const second = await client.done(client.txn(parts));
  expect(second).toMatchObject({ result: { succeeded: false, results: [{ type: 'deleted' }, {}, { type: 'put' }] } });
  await nodes.run(1200);
  expect(await client.values(keys)).toEqual(['1', undefined, undefined]);
  expect(unresolved(nodes)).toBe(0);
});

test.each([
  [0, ['prepare 1']],
  [1, ['prepare 1', 'prepare 2', 'decide 1']],
])('without an else, a failed comparison in share %i ends the transaction, also for its retries', async (at, steps) => {
  const { client, keys } = await start();
  const key = keys[at] ?? '';
  const parts = { compare: [compare(key, { exists: true })], then: increments(keys.slice(0, 2)) };
  const failed = { result: { type: 'transaction', succeeded: false, results: [] } };
  expect(await client.done(client.txn(parts, 'once'))).toMatchObject({ ...failed, replayed: false });
  expect(client.steps).toEqual(steps);
  await client.done(client.write(put(key, '5')));
  expect(await client.done(client.txn(parts, 'once'))).toMatchObject({ ...failed, replayed: true });
  expect(await client.values(keys)).toEqual(keys.map((one) => (one === key ? '5' : undefined)));
});

test('a rejected operation changes nothing, and the first one is named', async () => {
  const { client, keys } = await start();
  const [a, b, c] = keys;
  await client.done(client.txn({ then: [put(b, 'word'), put(c, 'word')] }));
  const outcome = await client.done(client.txn({ then: increments([a, c, b]) }));
  expect(outcome).toMatchObject({ code: 'not_an_integer', detail: expect.stringContaining('then[1]') as unknown });
  expect(await client.values(keys)).toEqual([undefined, 'word', 'word']);
});

test('the read limit applies to the whole transaction, however it is spread', async () => {
  const { nodes, client, keys } = await start();
  const [a, b, c] = keys;
  for (const key of [b, c]) await client.done(client.write(put(key, 'x'.repeat(700_000))));
  expect(await client.done(client.txn({ then: [get(a), get(b), get(b), del(c)] }))).toMatchObject(committed);
  expect(await client.done(client.txn({ then: [put(a, ''), get(b), get(b), get(b)] }))).toMatchObject({
    code: 'value_too_large',
  });
  await nodes.run(400);
  expect([await client.values([a]), unresolved(nodes)]).toEqual([[undefined], 0]);
});

describe('all or nothing, and no lock remains', () => {
  const steps = ['prepare 1', 'prepare 2', 'prepare 3', 'decide 1', 'finish 2', 'finish 3', 'forget 1'];
  const cases = steps.flatMap((step) =>
    ['before', 'during', 'after'].flatMap((when) =>
      ['coordinator', 'leader', 'all'].map((who) => ({ who, when, step })),
    ),
  );

  test.each(cases)('when $who dies $when $step', async ({ who, when, step }) => {
    const { nodes, client, keys } = await start();
    const partition = Number(step.at(-1)) as PartitionId;
    const leader = nodes.all.find((node) => node.replica(partition)?.leads === true) as SimNode;
    const coordinator = leader === client.node ? new Client(nodes, 'n2') : client;
    const victims = who === 'all' ? nodes.all : [who === 'leader' ? leader : coordinator.node];
    let killed = false;
    const kill = (): void => {
      for (const node of victims) node.cutPower();
      killed = true;
    };
    let seen = false;
    coordinator.intercept = async (sent, send) => {
      if (sent !== step || seen) return send();
      seen = true;
      if (when === 'before') kill();
      if (when === 'during') nodes.world.scheduler.after(2, kill);
      const outcome = await send();
      if (when === 'after') kill();
      return outcome;
    };
    let response: string | undefined;
    void coordinator.txn({ then: increments(keys) }, 'once', 10_000).then(({ type }) => (response = type));
    await nodes.until(() => killed);
    await nodes.run(100);
    const acknowledged = response === 'done';
    for (const node of victims) node.start();
    await nodes.run(12_000);

    const later = new Client(nodes, 'n3');
    const values = await later.values(keys);
    expect(values).toEqual(Array(3).fill(acknowledged || who === 'leader' ? '1' : values[0]));
    expect(unresolved(nodes)).toBe(0);
    expect(await later.done(later.txn({ then: increments(keys) }, 'once'))).toMatchObject({
      replayed: values[0] === '1',
    });
    expect(await later.values(keys)).toEqual(['1', '1', '1']);
  });
});

test('a coordinator that outlives its locks does not decide, even without writes', async () => {
  const { nodes, client, other, keys } = await start();
  const [a, b] = keys;
  const resume = client.hold('decide 1');
  // With an idempotency key, a read takes locks.
  const reading = client.txn({ then: [get(a), get(b)] }, 'locking', 20_000);
  await nodes.until(() => client.steps.includes('decide 1'));
  await other.done(other.txn({ then: increments([a, b]) }));
  resume();
  expect(await client.done(reading)).toMatchObject({ result: { results: [{ type: 'value' }, { type: 'value' }] } });
});

test('a prepare and a finish that arrive again do not overwrite a later put', async () => {
  const { nodes, client, other, keys } = await start();
  const [a, b] = keys;
  const again: (() => Promise<KvOutcome>)[] = [];
  client.intercept = (step, send) => {
    if (step.endsWith(' 2')) again.push(send);
    return send();
  };
  await client.done(client.txn({ then: [put(a, 'old'), put(b, 'old')] }));
  await other.done(other.write(put(b, 'new')));
  expect(again).toHaveLength(2);
  for (const send of again) expect(await client.done(send())).toMatchObject({ type: 'done' });
  await nodes.run(400);
  expect([await client.values([b]), unresolved(nodes)]).toEqual([['new'], 0]);
});

test.each([
  ['before', 0, 'done'],
  ['after', 3000, 'unknown'],
])('a decision whose response is lost is asked for %s the home forgets it', async (_, delayMs, type) => {
  const { nodes, client, keys } = await start();
  client.intercept = async (step, send) => {
    const outcome = await send();
    if (step !== 'decide 1') return outcome;
    await new Promise<void>((resolve) => nodes.world.scheduler.after(delayMs, () => client.node.run(resolve)));
    return { type: 'unknown', partition: 1 as PartitionId, detail: 'lost' };
  };
  expect(await client.done(client.txn({ then: increments(keys) }))).toMatchObject({ type });
  expect(await client.values(keys)).toEqual(['1', '1', '1']);
});

test('two attempts under one idempotency key commit once', async () => {
  const { client, other, keys } = await start();
  const attempts = [client, other].map((one) => one.txn({ then: increments(keys) }, 'once'));
  const outcomes = await client.done(Promise.all(attempts));
  expect(outcomes.map((outcome) => 'replayed' in outcome && outcome.replayed).toSorted()).toEqual([false, true]);
  expect(await client.values(keys)).toEqual(['1', '1', '1']);
  const reused = await client.done(client.txn({ then: increments(keys.slice(0, 2)) }, 'once'));
  expect(reused).toMatchObject({ result: { type: 'key_reused' } });
});

describe('after the response and before a participant has finished', () => {
  async function unfinished(then: (keys: [string, string, string]) => Operation[]) {
    const world = await start();
    const resume = world.client.hold('finish 2');
    expect(await world.client.done(world.client.txn({ then: then(world.keys) }))).toMatchObject(committed);
    return { ...world, resume };
  }

  test('gets, scans and new watches wait for it', async () => {
    const { nodes, other, keys, resume } = await unfinished(([a, b]) => [put(a, 'new'), put(b, 'new')]);
    const query = { from: Buffer.from('k'), to: undefined, reverse: false, keysOnly: true };
    const scanning = other.kv.scanPage({ query, limit: 10 }, clientContext(5000), new RequestMemory(other.kv.memory));
    const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 } as const;
    const pointing = other.node.execute({ type: 'point', partition: 2 as PartitionId }, options);
    const waiting = [other.read(keys[1]), other.start(scanning), pointing];
    let settled = 0;
    for (const one of waiting) void one.then(() => (settled += 1));
    await nodes.run(300);
    expect(settled).toBe(0);
    resume();
    expect(await other.done(Promise.all(waiting))).toMatchObject(['new', { items: [{}, {}] }, { type: 'point' }]);
  });

  test('a write waits in turn, gives up unapplied at its deadline, and holds up no other key', async () => {
    const { nodes, other, keys, resume } = await unfinished(([a, b]) => [put(a, 'txn'), put(b, 'txn')]);
    const [late, free] = [other.write(put(keys[1], 'late'), 400), other.write(put(other.keys('f')[1], 'free'), 400)];
    expect(await other.done(Promise.all([late, free]))).toMatchObject([{ type: 'conflict' }, { type: 'done' }]);
    const writes = [];
    for (const value of ['first', 'second']) {
      writes.push(other.write(put(keys[1], value)));
      await nodes.run(20);
    }
    resume();
    await other.done(Promise.all(writes));
    expect(await other.values([keys[1]])).toEqual(['second']);
  });

  test('a waiting batch holds its place for its other keys, but not while it waits for a stalled transaction', async () => {
    const { nodes, other, keys } = await unfinished(([a, b]) => [put(a, 'txn'), put(b, 'txn')]);
    const free = other.keys('f')[1];
    const operations = [put(keys[1], 'batch'), put(free, 'batch')];
    void other.start(other.kv.batch(operations, clientContext(5000), new RequestMemory(other.kv.memory)));
    await nodes.run(50);
    const { outcome, tookMs } = await nodes.done(other.write(put(free, 'later')));
    expect(outcome.type).toBe('done');
    expect(tookMs).toBeGreaterThan(300);
    expect(tookMs).toBeLessThan(700);
  });

  test('a restarted participant still has its locks', async () => {
    const { nodes, keys } = await unfinished(([a, b]) => [put(a, '1'), put(b, '1')]);
    await nodes.run(300);
    for (const node of nodes.all) node.kill();
    for (const node of nodes.all) node.start();
    await nodes.until(() => nodes.all.every((node) => node.admin()?.readiness().ready === true));
    const later = new Client(nodes);
    await later.done(later.txn({ then: [increment(keys[1])] }));
    expect(await later.values([keys[1]])).toEqual(['2']);
  });
});

test('a locked key does not expire, and is swept once it is unlocked', async () => {
  const { nodes, client, keys } = await start();
  const [a, b] = keys;
  const counter = client.keys('n')[1];
  for (const key of [b, counter]) await client.done(client.write(put(key, '5', { ttlMs: 500 })));
  const resume = client.hold('decide 1');
  const running = client.txn({ compare: [compare(b, { exists: true })], then: [put(a, ''), increment(counter)] });
  await nodes.run(1000);
  const stored = (): number | undefined =>
    nodes
      .node('n1')
      .replica(2 as PartitionId)
      ?.machineState().keys;
  expect(stored()).toBe(2);
  resume();
  expect(await client.done(running)).toMatchObject({
    result: { results: [{}, { record: { value: Buffer.from('6') } }] },
  });
  await nodes.run(1000);
  expect(stored()).toBe(0);
});

test('a key whose lease is revoked between prepare and finish does not outlive it', async () => {
  const { nodes, client, other, keys } = await start();
  const [a, b] = keys;
  const lease = await other.done(other.kv.leases.grant({ ttlMs: 60_000 }, clientContext(5000)));
  if (lease.type !== 'lease') throw new Error(lease.detail);
  const plain = client.keys('p')[1];
  const resume = client.hold('finish 2');
  const then = [put(a, 'v', { lease: lease.id }), put(b, 'v', { lease: lease.id }), put(plain, 'v')];
  expect(await client.done(client.txn({ then }))).toMatchObject(committed);
  expect(await other.done(other.kv.leases.revoke(lease.id, clientContext(1000)))).toEqual({ type: 'revoked' });
  resume();
  await nodes.run(100);
  expect(await client.values([a, b, plain])).toEqual([undefined, undefined, 'v']);
});

describe('a backup', () => {
  async function backUp(nodes: Nodes, client: Client): Promise<Record<string, string>> {
    const request = { credentials: false, pauseMs: 200, deadlineAt: nodes.now() + 5000, isWanted: () => true };
    const backup = await client.start(client.node.services()!.backups.start(anonymous, request));
    if (isRefusal(backup)) throw new Error(backup.detail);
    const values: Record<string, string> = {};
    for await (const batch of backup.batches) {
      for (const { key, value } of batch) values[Buffer.from(key).toString()] = Buffer.from(value).toString();
    }
    backup.succeed();
    return values;
  }

  test.each([
    ['decide 1', 'none'],
    ['finish 2', 'all'],
  ])('that is cut before %s holds %s of a transaction', async (step, holds) => {
    const { nodes, client, keys } = await start();
    const other = new Client(nodes, 'n3');
    const [a, b] = keys;
    const [gone, leased] = [client.keys('g')[1], client.keys('l')[1]];
    const lease = await client.done(client.kv.leases.grant({ ttlMs: 60_000 }, clientContext(5000)));
    if (lease.type !== 'lease') throw new Error(lease.detail);
    await client.done(client.txn({ then: [put(a, '0'), put(gone, 'v'), put(leased, 'v', { lease: lease.id })] }));
    await nodes.run(200);
    client.hold(step);
    client.steps.length = 0;
    void client.txn({ then: [increment(a), increment(b), del(gone), put(leased, 'own')] });
    await nodes.until(() => client.steps.includes(step));
    const expected = holds === 'all' ? { [a]: '1', [b]: '1', [leased]: 'own' } : { [a]: '0', [gone]: 'v' };
    expect(await other.done(backUp(nodes, other))).toEqual(expected);
  });
});

test('32 callers on 4 hot keys all finish, in any key order', async () => {
  const { nodes, client, other, keys } = await start();
  const hot = [...keys, client.keys('h')[1]];
  const callers = Array.from({ length: 32 }, async (_, n) => {
    for (let round = 0; round < 3; round += 1) {
      const chosen = hot.filter((_key, at) => at !== (n + round) % 4);
      const outcome = await (n % 2 === 0 ? client : other).txn({
        then: increments(n % 3 === 0 ? chosen.reverse() : chosen),
      });
      expect(outcome).toMatchObject(committed);
    }
  });
  await client.done(Promise.all(callers));
  await nodes.run(200);
  expect([await client.values(hot), unresolved(nodes)]).toEqual([['72', '72', '72', '72'], 0]);
});
