/** Transactions in two commit rounds on whole nodes, in virtual time. n1 leads the home, and n2 and n3 the others. */
import { describe, expect, test } from 'vitest';
import { sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { formatTransactionId } from '../../../src/core/kv/intents.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { get, increment, named, put } from '../../core/kv/partition.ts';
import { lead, lettersOf, n, startBackup } from './backup-world.ts';
import { commit, scan } from './range-world.ts';
import { Target } from './restore-world.ts';
import { Client, committed, increments, unresolved } from './transaction-world.ts';
import { Nodes, p1, type NodesOptions } from './world.ts';

async function arrange(nodes: Nodes) {
  for (const number of [1, 2, 3]) await lead(nodes, number, n(number));
  const client = new Client(nodes);
  const keys = client.keys();
  return { nodes, client, other: new Client(nodes, 'n2'), keys, pair: keys.slice(0, 2) };
}

const start = async (options: NodesOptions = {}) => arrange(await Nodes.start({ partitions: 3, ...options }));
const unknown: KvOutcome = { type: 'unknown', partition: p1, detail: 'lost' };
const threeRounds = ['prepare 1', 'prepare 2', 'decide 1', 'finish 2'];

function exists(key: string) {
  return { key: Buffer.from(key), exists: true, revision: undefined, version: undefined, value: undefined };
}

/** Starts a transaction, and returns once it is about to send `step`. */
async function heldAt(step: string, nodes: Nodes, client: Client, ...request: Parameters<Client['txn']>) {
  const resume = client.hold(step);
  const running = client.txn(...request);
  await nodes.until(() => client.steps.includes(step));
  return () => (resume(), client.done(running));
}

test.each([3, 5])('with %i voters, the leader of the home needs two rounds and another node three', async (count) => {
  const { nodes, client, other, keys, pair } = await start({ nodes: count });
  const [a, b, c] = keys;
  const then = [put(c, 'c', { ttlMs: 60_000 }), increment(a), get(c), increment(b), get(a)];
  const outcome = await client.done(client.txn({ then }));
  const values = ['1', 'c', '1', '1'].map((value) => ({ record: { value: Buffer.from(value) } }));
  expect(outcome).toMatchObject({ result: { succeeded: true, results: [{ type: 'put' }, ...values] } });
  await nodes.run(400);
  expect(client.steps).toEqual(['prepare 2', 'prepare 3', 'commit 1', 'finish 2', 'finish 3', 'forget 1']);
  await other.done(other.txn({ then: increments(pair) }));
  expect(other.steps).toEqual(threeRounds);
  expect(await client.values(keys)).toEqual(['2', '2', 'c']);
});

test('a failed comparison selects the other branch everywhere, or ends the transaction, also for retries', async () => {
  const { client, keys, pair } = await start();
  const [a, b] = keys;
  const failed = { result: { type: 'transaction', succeeded: false } };
  for (const [key, steps] of [
    [a, ['prepare 1']],
    [b, ['prepare 2', 'commit 1']],
  ] as const) {
    client.steps.length = 0;
    const parts = { compare: [exists(key)], then: increments(pair) };
    expect(await client.done(client.txn(parts, key))).toMatchObject({ ...failed, replayed: false });
    expect(client.steps).toEqual(steps);
    await client.done(client.write(put(key, '5')));
    expect(await client.done(client.txn(parts, key))).toMatchObject({ ...failed, replayed: true });
  }
  const parts = { compare: [exists(keys[2])], then: [put(a, ''), put(b, '')], otherwise: increments(pair) };
  expect(await client.done(client.txn(parts))).toMatchObject(failed);
  expect(await client.values(pair)).toEqual(['6', '6']);
});

test('the home compares at its commit, and a lease that has ended by then rejects the whole transaction', async () => {
  const { nodes, client, other, keys, pair } = await start();
  const [a, b] = keys;
  const absent = { compare: [{ ...exists(a), exists: false }], then: increments(pair) };
  const compare = await heldAt('commit 1', nodes, client, absent);
  await other.done(other.write(put(a, '5')));
  expect(await compare()).toMatchObject({ result: { succeeded: false } });

  const lease = await other.done(other.kv.leases.grant({ ttlMs: 60_000 }, clientContext(5000)));
  if (lease.type !== 'lease') throw new Error(lease.detail);
  client.steps.length = 0;
  const attach = await heldAt('commit 1', nodes, client, { then: [put(b, 'v'), put(a, 'v', { lease: lease.id })] });
  await other.done(other.kv.leases.revoke(lease.id, clientContext(1000)));
  await nodes.run(200);
  expect(await attach()).toMatchObject({ code: 'lease_not_found' });
  expect(await client.values(pair)).toEqual(['5', undefined]);
});

describe('all or nothing, and no lock remains', () => {
  const cases = ['prepare 2', 'commit 1', 'finish 2', 'forget 1'].flatMap((step) =>
    ['before', 'during', 'after'].flatMap((when) => ['n1', 'n2', 'all'].map((who) => ({ who, when, step }))),
  );

  test.each(cases)('when $who dies $when $step', async ({ who, when, step }) => {
    const { nodes, client, keys } = await start();
    const victims = who === 'all' ? nodes.all : [nodes.node(who)];
    let [seen, killed] = [false, false];
    const kill = (): void => {
      for (const node of victims) node.cutPower();
      killed = true;
    };
    client.intercept = async (sent, send) => {
      if (sent !== step || seen) return send();
      seen = true;
      if (when === 'before') kill();
      if (when === 'during') nodes.world.scheduler.after(2, kill);
      const outcome = await send();
      if (when === 'after') kill();
      return outcome;
    };
    let response: string | undefined;
    void client.txn({ then: increments(keys) }, 'once', 10_000).then(({ type }) => (response = type));
    await nodes.until(() => killed);
    await nodes.run(100);
    const acknowledged = response === 'done';
    for (const node of victims) node.start();
    await nodes.run(8000);

    const later = new Client(nodes, 'n3');
    const values = await later.values(keys);
    expect(values).toEqual(Array(3).fill(acknowledged || who === 'n2' ? '1' : values[0]));
    expect(unresolved(nodes)).toBe(0);
    const retry = await later.done(later.txn({ then: increments(keys) }, 'once'));
    expect(retry).toMatchObject({ replayed: values[0] === '1' });
    expect(await later.values(keys)).toEqual(['1', '1', '1']);
  });
});

describe('a commit', () => {
  test.each(['the same leader', 'a new leader'])('that reaches %s after a release is refused', async (leader) => {
    const { nodes, client, other, keys, pair } = await start();
    const resume = await heldAt('commit 1', nodes, client, { then: increments(pair) }, undefined, 20_000);
    await other.done(other.write(put(keys[1], '10')));
    if (leader === 'a new leader') {
      await nodes.restart('n3');
      await lead(nodes, 1, n(3));
    }
    expect(await resume()).toMatchObject(committed);
    expect(await other.values(pair)).toEqual(['1', '11']);
  });

  test('that arrives again applies nothing, however late', async () => {
    const { nodes, client, pair } = await start();
    let again = (): Promise<KvOutcome> => expect.unreachable();
    client.intercept = (step, send) => (step === 'commit 1' ? (again = send)() : send());
    await client.done(client.txn({ then: increments(pair) }));
    expect(await client.done(again())).toMatchObject({ result: { state: 'committed' } });
    await nodes.until(() => unresolved(nodes) === 0);
    expect(await client.done(again())).toMatchObject({ result: { state: 'absent' } });
    expect(await client.values(pair)).toEqual(['1', '1']);
  });

  test.each([undefined, 'once'])('whose second delivery responds is still finished, with key %s', async (key) => {
    const { client, pair } = await start();
    client.intercept = (step, send) => (step === 'commit 1' ? send().then(send) : send());
    const outcome = await client.done(client.txn({ then: increments(pair) }, key));
    expect(outcome).toMatchObject(key === undefined ? { type: 'unknown' } : committed);
    expect(await client.values(pair)).toEqual(['1', '1']);
  });

  test.each([0, 3000])('whose response is lost for %i ms ends unknown, and a retry gets its result', async (ms) => {
    const { nodes, client, pair } = await start();
    client.intercept = async (step, send) => {
      const outcome = await send();
      if (step !== 'commit 1') return outcome;
      await new Promise<void>((resolve) => nodes.world.scheduler.after(ms, () => client.node.run(resolve)));
      return unknown;
    };
    const request = [{ then: increments(pair) }, 'once'] as const;
    expect(await client.done(client.txn(...request))).toEqual(unknown);
    expect(await client.values(pair)).toEqual(['1', '1']);
    expect(await client.done(client.txn(...request))).toMatchObject({ ...committed, replayed: true });
  });

  test('whose outcome is unknown is fenced before the next attempt', async () => {
    const { client, pair } = await start();
    let late = (): Promise<KvOutcome> => expect.unreachable();
    client.intercept = (step, send) => (step === 'commit 1' ? ((late = send), Promise.resolve(unknown)) : send());
    expect(await client.done(client.txn({ then: increments(pair) }))).toMatchObject(committed);
    expect(await client.done(late())).toMatchObject({ result: { state: 'absent' } });
    expect(await client.values(pair)).toEqual(['1', '1']);
  });

  test('that the home refuses for lack of space in its idempotency table frees the other keys at once', async () => {
    const { nodes, client, pair } = await start({ settings: { state: { idempotencyEntriesMax: 1 } } });
    await client.done(client.txn({ then: increments(pair) }, 'first'));
    await nodes.until(() => unresolved(nodes) === 0);
    client.steps.length = 0;
    expect(await client.done(client.txn({ then: increments(pair) }, 'second'))).toMatchObject({ type: 'overloaded' });
    expect(client.steps).toEqual(['prepare 2', 'commit 1', 'abort 2']);
    expect(await client.values(pair)).toEqual(['1', '1']);
  });
});

describe('beside transactions in three rounds', () => {
  test('a commit does not wait for one that waits for it', async () => {
    const { nodes, client, other, pair } = await start();
    const resume = await heldAt('commit 1', nodes, client, { then: increments(pair) });
    const waiting = other.txn({ then: increments(pair) });
    await nodes.until(() => other.steps.includes('prepare 2'));
    const startedAt = nodes.now();
    expect([await resume(), await other.done(waiting)]).toMatchObject([committed, committed]);
    expect(nodes.now() - startedAt).toBeLessThan(200);
    expect(client.steps).toEqual(['prepare 2', 'commit 1', 'abort 2', ...threeRounds]);
    expect(await client.values(pair)).toEqual(['2', '2']);
  });

  test.each([
    ['decide 1', []],
    ['finish 2', ['prepare 2']],
  ])('a key that is locked until %s is awaited in ascending order', async (step, wasted) => {
    const { nodes, client, other, pair } = await start();
    const resume = await heldAt(step, nodes, other, { then: increments(pair) });
    const waiting = client.txn({ then: increments(pair) });
    await nodes.run(100);
    expect([await resume(), await client.done(waiting)]).toMatchObject([committed, committed]);
    expect(client.steps).toEqual([...wasted, ...threeRounds]);
  });

  test.each([
    ['a key', 0],
    ['a session', 1],
  ])('a retry under %s gets the result of the other protocol, and needs only the home', async (_, inSession) => {
    const { client, other, pair } = await start();
    const session = sessionId(Math.floor(client.node.servicePorts()!.clock.wallMs()), Buffer.alloc(10));
    for (const [at, first, second] of [
      [0, client, other],
      [1, other, client],
    ] as const) {
      const key = inSession ? sessionKey(session, 0, at) : `key ${at}`;
      const outcome = await first.done(first.txn({ then: increments(pair) }, key));
      if (outcome.type !== 'done') throw new Error(outcome.type);
      second.steps.length = 0;
      const retry = await second.done(second.txn({ then: increments(pair) }, key));
      expect([retry, second.steps]).toMatchObject([{ result: outcome.result, replayed: true }, ['prepare 1']]);
    }
    expect(await client.values(pair)).toEqual(['2', '2']);
  });

  test('a commit whose idempotency key was used meanwhile releases the other keys', async () => {
    const { nodes, client, other, keys, pair } = await start();
    const resume = await heldAt('commit 1', nodes, client, { then: increments(pair) }, 'once');
    await other.done(other.txn({ then: increments([keys[0], keys[2]]) }, 'once'));
    expect(await resume()).toMatchObject({ result: { type: 'key_reused' } });
    expect(await client.done(Promise.all(keys.map((key) => client.read(key, 300))))).toEqual(['1', undefined, '1']);
  });

  test('transactions with ranges, large reads or little time take three', async () => {
    const { nodes, client, keys, pair } = await start();
    const [a, b] = keys;
    const { mark } = await scan(client, 'range');
    await client.done(client.write(put(b, 'x'.repeat(100_000))));
    for (const send of [
      () => commit(client, [mark], { then: [put(a, ''), put(client.keys('f')[1], '')] }),
      () => client.done(client.txn({ then: [put(a, ''), get(b)] })),
      () => client.done(client.txn({ then: pair.map((key) => put(key, '')) }, undefined, 200)),
    ]) {
      await nodes.until(() => unresolved(nodes) === 0);
      client.steps.length = 0;
      await send();
      expect(client.steps.filter((step) => /commit|decide/.test(step))).toEqual(['decide 1']);
    }
  });

  test('a commit that would exceed the size limit of a command takes three', async () => {
    const { client, keys } = await start({ settings: { limits: { commandBytesMax: 100_000 } } });
    const [a, b] = keys;
    await client.done(client.write(put(b, 'x'.repeat(40_000))));
    const outcome = await client.done(client.txn({ then: [put(a, 'x'.repeat(70_000)), get(b)] }));
    expect([outcome, client.steps.includes('commit 1')]).toMatchObject([committed, false]);
  });

  test('a burst of 1,000, most on their own keys and some on hot ones, commits each once', async () => {
    const { nodes, client, other, pair } = await start();
    const cold = Array.from({ length: 950 }, (_, at) => client.keys(`cold${at}-`).slice(0, 2));
    const all = [...cold, ...Array<string[]>(50).fill(pair)];
    const running = all.map((keys, at) => (at % 5 ? client : other).txn({ then: increments(keys) }, undefined, 20_000));
    expect(await client.done(Promise.all(running))).toMatchObject(Array(1000).fill(committed));
    expect(new Set(await client.values(cold.flat()))).toEqual(new Set(['1']));
    expect(await client.values(pair)).toEqual(['50', '50']);
    await nodes.until(() => unresolved(nodes) === 0);
  });
});

test('the transactions of several homes are forgotten in the same turn', async () => {
  const { nodes, client, keys, pair } = await start();
  for (const some of [pair, keys.slice(1)]) {
    await client.done(client.txn({ then: increments(some) }));
    await nodes.run(50);
  }
  await nodes.until(() => client.steps.includes('forget 1'));
  expect(client.steps.slice(-2)).toEqual(['forget 1', 'forget 2']);
  await nodes.until(() => unresolved(nodes) === 0, 100);
});

test('ids differ across leaders, because only a leader that has applied an entry of its term issues one', async () => {
  const { nodes } = await start();
  const share = { type: 'transaction', compare: [], then: [], otherwise: [] } as const;
  const issuers = new Map<number, string>();
  const ids: string[] = [];
  const issue = (): boolean => {
    for (const node of nodes.all) {
      const id = node.replica(p1)?.transactionIds.issue(share, named('new'))?.id;
      if (id === undefined) continue;
      expect(issuers.get(id.revision) ?? node.nodeId).toBe(node.nodeId);
      issuers.set(id.revision, node.nodeId);
      ids.push(formatTransactionId(id));
    }
    return new Set(issuers.values()).size === 2;
  };
  issue();
  void nodes.move('n1', 'n2');
  expect(await nodes.untilEvent(issue, 2000)).toBe(true);
  expect(new Set(ids).size).toBe(ids.length);
});

test('a stuck participant leaves the keys of the home and of other participants free', async () => {
  const { nodes, client, other, keys } = await start();
  client.intercept = (step, send) =>
    step === 'prepare 3' ? Promise.resolve({ type: 'no_leader', partition: 3 as PartitionId, detail: '' }) : send();
  expect(await client.done(client.txn({ then: increments(keys) }))).toMatchObject({ type: 'no_leader' });
  expect(await other.done(other.txn({ then: increments(keys.slice(0, 2)) }, undefined, 300))).toMatchObject(committed);
  await nodes.until(() => unresolved(nodes) === 0, 500);
});

test.each([
  ['commit 1', ''],
  ['finish 2', 'xy'],
])('a backup that is cut before %s holds the keys "%s"', async (step, letters) => {
  const { nodes, client } = await start();
  await heldAt(step, nodes, client, { then: [put(client.keys('x')[0], 'v'), put(client.keys('y')[1], 'v')] });
  expect(await lettersOf(nodes, startBackup(nodes, 'n3'))).toBe(letters);
});

test('a restore is refused while a participant is prepared, and a late commit cannot change its data', async () => {
  const target = await Target.start();
  const { nodes, client, pair } = await arrange(target.nodes);
  let late = (): Promise<KvOutcome> => expect.unreachable();
  client.intercept = (step, send) => (step === 'commit 1' ? ((late = send), new Promise(() => undefined)) : send());
  void client.txn({ then: increments(pair) }, undefined, 60_000);
  await nodes.until(() => client.steps.includes('commit 1'));
  expect(await target.restore('n2', 'a')).toBe('change_refused');
  await nodes.until(() => unresolved(nodes) === 0);
  expect(await target.restore('n2', 'a')).toMatch(/^generation/);
  expect(await client.done(late())).toMatchObject({ result: { state: 'absent' } });

  await lead(nodes, 1, n(1));
  const later = new Client(nodes);
  await later.done(later.txn({ then: increments(pair) }));
  expect(later.steps).toEqual(['prepare 2', 'commit 1', 'finish 2']);
  expect(await later.values(pair)).toEqual(['1', '1']);
});
