/** Transactions with ranges on whole nodes: the order of their steps, their failures, and other writers. */
import { describe, expect, test } from 'vitest';
import { sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { formatMark, parseMark, type ScanMark } from '../../../src/server/service/scan/mark.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, get, put, touch } from '../../core/kv/partition.ts';
import { lead, n } from './backup-world.ts';
import {
  commit,
  fill,
  holdAll,
  insertTwice,
  marked,
  scan,
  startCommit,
  startPage,
  unshareReads,
  validateBeforeFinish,
  validateOnDeposedLeader,
} from './range-world.ts';
import { Target } from './restore-world.ts';
import { Client, start, unresolved } from './transaction-world.ts';
import { Nodes } from './world.ts';

const forged = (mark: string, change: (mark: ScanMark) => Partial<ScanMark>): string =>
  formatMark({ ...parseMark(mark)!, ...change(parseMark(mark)!) });

test.each([
  ['three voters', {}],
  ['five voters', { nodes: 5 }],
  ['nodes that lack some partitions', { nodes: 5, replicationFactor: 3 }],
])('with %s, a range holds until a key is inserted, and then the other branch runs', async (_, options) => {
  const { nodes, client, other, keys } = await start(options);
  await fill(client, keys);
  const { keys: found, mark } = await scan(client, 'k');
  expect(found).toEqual(keys.toSorted());
  expect(await commit(other, [mark])).toBe(true);
  expect(await commit(other, [mark], { then: [put('k-new', '1'), del(keys[0]), del(keys[2])] })).toBe(true);
  expect(await commit(other, [mark], { then: [put('then', '1')], otherwise: [put('else', '1')] })).toBe(false);
  expect(await client.values(['k-new', 'then', 'else'])).toEqual(['1', undefined, '1']);
  await nodes.until(() => unresolved(nodes) === 0);
  expect(other.kv.transactions.ranges.counts).toMatchObject({ unchanged: 2, changed: 1 });
});

describe('validation', () => {
  test('follows the last prepare, and is skipped if a key comparison has failed', async () => {
    const { client, keys } = await start();
    unshareReads(client);
    const { mark } = await scan(client, '{tag}');
    client.steps.length = 0;
    await commit(client, [mark], { then: keys.map((key) => put(key, 'v')) });
    const kinds = client.steps.map((step) => step.split(' ')[0]);
    expect(kinds.slice(0, 5)).toEqual(['prepare', 'prepare', 'prepare', 'unchanged', 'decide']);
    const absent = {
      key: Buffer.from(keys[1]),
      exists: false,
      revision: undefined,
      version: undefined,
      value: undefined,
    };
    const failing = { compare: [absent], otherwise: [get(keys[0])] };
    expect(await commit(client, [mark], { ...failing, then: [put(keys[0], 'w')] })).toBe(false);
    expect(client.steps.filter((step) => step === 'unchanged')).toHaveLength(1);
    // A transaction that only reads has no prepare, and validates its ranges beside its comparisons.
    expect(await commit(client, [mark], failing)).toBe(false);
  });

  test('lets only one of two inserts into an empty range commit', async () => {
    expect(await insertTwice()).toEqual([false, true]);
  });

  test('is not answered by a deposed leader', async () => {
    expect(await validateOnDeposedLeader()).toBe('no_leader');
  });

  test('sees an acknowledged transaction that a partition has not finished', async () => {
    expect(await validateBeforeFinish()).toEqual([false, false]);
  });

  test('takes one request per node, and no log entry without keys', async () => {
    const { nodes, client } = await start({ partitions: 12 });
    const { mark } = await scan(client, 'k');
    await nodes.run(500);
    const [asked, applied] = [nodes.asked.length, nodes.replica('n1').machineState().appliedIndex];
    expect(await commit(client, [mark])).toBe(true);
    expect(nodes.asked.slice(asked).toSorted()).toEqual(['n1>n2 read.many', 'n1>n3 read.many']);
    expect(nodes.replica('n1').machineState().appliedIndex).toBe(applied);
  });

  test('is split into several requests where the ranges would not fit a frame', async () => {
    const { client, nodes } = await start({ partitions: 120 });
    const prefix = 'k'.repeat(1000);
    const { mark } = await scan(client, prefix);
    const asked = nodes.asked.length;
    expect(await commit(client, Array<string>(100).fill(mark), { then: [put(`${prefix}1`, 'v')] })).toBe(true);
    expect(nodes.asked.slice(asked).filter((line) => line.endsWith('read.many')).length).toBeGreaterThan(6);
    expect(await commit(client, Array<string>(100).fill(mark))).toBe(false);
  });

  test('does not deadlock with a transaction that holds a key of the range and waits for one of its keys', async () => {
    const { nodes, client, other, keys } = await start();
    const { mark } = await scan(client, keys[0]);
    unshareReads(client);
    const resume = holdAll(client, 'unchanged');
    const validating = startCommit(client, [mark], { then: [put(keys[2], 'first')] });
    await nodes.run(50);
    const waiting = startCommit(other, [], { then: [put(keys[0], 'second'), put(keys[2], 'second')] });
    await nodes.run(50);
    await resume();
    const { outcome, tookMs } = await nodes.done(Promise.all([validating, waiting]));
    expect([outcome, tookMs < 400]).toEqual([[false, true], true]);
  });

  test('releases the locks if a partition does not respond, and other ranges stay usable', async () => {
    const { nodes, client, other, keys } = await start();
    const [whole, tagged] = [await scan(client, 'k'), await scan(client, `{${keys[0]}}`)];
    for (const node of nodes.all) Object.assign(node.replica(3 as PartitionId)!, { receive: () => undefined });
    await nodes.run(4000);
    expect(await commit(client, [whole.mark], { then: [put(keys[0], 'v')] })).toBe('no_leader');
    await nodes.run(50);
    expect(unresolved(nodes)).toBe(0);
    expect(await commit(other, [tagged.mark], { then: [put(keys[0], 'w')] })).toBe(true);
    expect(client.kv.transactions.ranges.counts.unavailable).toBe(1);
  });
});

describe('a mark', () => {
  test('stays valid under a new leader', async () => {
    const { nodes, client } = await start();
    for (const partition of [1, 2, 3]) await lead(nodes, partition, n(1));
    const { mark } = await scan(client, 'k');
    for (const partition of [1, 2, 3]) await lead(nodes, partition, n(3));
    expect(await commit(client, [mark], { then: [put('k', 'v')] })).toBe(true);
    expect(await commit(client, [mark])).toBe(false);
  });

  test('fails if it is of another cluster or generation, omits a partition, or names a future index', async () => {
    const { client } = await start();
    const { mark } = await scan(client, 'k');
    const changes: ((mark: ScanMark) => Partial<ScanMark>)[] = [
      ({ cluster }) => ({ cluster: cluster + 1 }),
      ({ positions }) => ({ positions: positions.slice(0, -1) }),
      ({ positions }) => ({ positions: positions.with(1, { ...positions[1]!, generation: 2 }) }),
      ({ positions }) => ({ positions: positions.with(2, { ...positions[2]!, index: 1000 }) }),
    ];
    for (const change of changes) expect(await commit(client, [forged(mark, change)])).toBe(false);
    expect(await commit(client, [forged(mark, () => ({}))])).toBe(true);
  });

  test('fails once the log is compacted past it', async () => {
    const { nodes, client } = await start({ settings: { raft: { logKeepEntries: 2, compactEntriesMin: 1 } } });
    const { mark } = await scan(client, 'k');
    for (let round = 0; round < 10; round += 1) await fill(client, ['other']);
    await nodes.run(2000);
    expect(await commit(client, [mark])).toBe(false);
    expect(client.kv.transactions.ranges.counts.too_old).toBe(1);
  });

  test('fails after a restore, whose imports are not in the change log', async () => {
    const target = await Target.start();
    const client = new Client(target.nodes);
    const { mark } = await scan(client, 'a');
    expect(await target.restore('n1', 'a')).toBe('generation 4');
    expect(await commit(client, [mark])).toBe(false);
    expect(await commit(client, [(await scan(client, 'a')).mark])).toBe(true);
  });

  test('fails after a prefix delete of its keys, and not of others', async () => {
    const { client } = await start();
    await fill(client, ['a/1', 'a/2', 'b/1']);
    const [a, b] = [await scan(client, 'a/'), await scan(client, 'b/')];
    const request = { prefix: Buffer.from('a/'), cursor: undefined, mayBeAbandoned: () => false };
    await client.done(client.kv.deletePrefix(request, clientContext(5000)));
    expect([await commit(client, [a.mark]), await commit(client, [b.mark])]).toEqual([false, true]);
  });

  test('fails after a touch that ends a key while a transaction holds it', async () => {
    const { nodes, client, other, keys } = await start();
    await fill(client, keys);
    const { mark } = await scan(client, keys[1]);
    expect(await commit(client, [], { then: [touch(keys[1], 1)] })).toBe(true);
    // Without ticks nothing is swept.
    for (const node of nodes.all) {
      for (const { id } of nodes.world.map.partitions) Object.assign(node.replica(id)!, { tick: () => undefined });
    }
    await nodes.run(5);
    const absent = {
      key: Buffer.from(keys[1]),
      exists: false,
      revision: undefined,
      version: undefined,
      value: undefined,
    };
    const resume = holdAll(client, 'finish');
    expect(await commit(client, [], { compare: [absent], then: [put(keys[0], 'gone')] })).toBe(true);
    expect(await commit(other, [mark], { then: [put(keys[2], 'present')] })).toBe(false);
    await resume();
  });

  test.each(['two', 'three'])('fails after a touch in any share of a transaction of %s rounds', async (rounds) => {
    const { nodes, client, other, keys } = await start();
    client.takesThreeRounds = rounds === 'three';
    await fill(client, keys);
    const marks: string[] = [];
    for (const key of keys) marks.push((await scan(client, key)).mark);
    await commit(client, [], { then: [touch(keys[0], 90_000), touch(keys[1], 90_000), get(keys[2])] });
    expect(client.steps).toContain(rounds === 'two' ? 'commit 1' : 'decide 1');
    await nodes.until(() => unresolved(nodes) === 0);
    const holds: unknown[] = [];
    for (const mark of marks) holds.push(await commit(other, [mark]));
    expect(holds).toEqual([false, false, true]);
  });

  test('holds for a transaction that touches the keys that it has scanned', async () => {
    const { client, keys } = await start();
    await fill(client, keys);
    const { mark } = await scan(client, 'k');
    expect(await commit(client, [mark], { then: keys.map((key) => touch(key, 90_000)) })).toBe(true);
  });

  test('fails when a key expires, also before the sweep', async () => {
    const { nodes, client } = await start();
    await commit(client, [], { then: [put('k1', 'v', { ttlMs: 1000 }), put('k2', 'v', { ttlMs: 60_000 })] });
    const { mark } = await scan(client, 'k');
    expect(await commit(client, [mark])).toBe(true);
    // Without ticks nothing is swept.
    for (const node of nodes.all) {
      for (const { id } of nodes.world.map.partitions) Object.assign(node.replica(id)!, { tick: () => undefined });
    }
    await nodes.run(1100);
    const withoutExpiry = forged(mark, ({ positions }) => ({
      positions: positions.map((one) => ({ ...one, expiresAt: 0 })),
    }));
    expect([await commit(client, [withoutExpiry]), await commit(client, [mark])]).toEqual([true, false]);
  });

  test.each(['is revoked', 'expires'])('fails when the lease of a key %s', async (how) => {
    const { nodes, client } = await start();
    const context = clientContext(5000);
    const lease = await client.done(client.kv.leases.grant({ ttlMs: 2000, near: undefined }, context));
    if (lease.type !== 'lease') throw new Error(lease.detail);
    await client.done(client.write(put('k', 'v', { lease: lease.id })));
    const { keys, mark } = await scan(client, 'k');
    expect([keys, await commit(client, [mark])]).toEqual([['k'], true]);
    if (how === 'is revoked') await client.done(client.kv.leases.revoke(lease.id, context));
    else await nodes.run(4000);
    expect(await commit(client, [mark])).toBe(false);
  });
});

describe('an idempotency key', () => {
  const session = sessionId(Date.UTC(2020, 0), Buffer.alloc(10));
  test.each(['key', sessionKey(session, 0, 1), `${sessionKey(session, 0, 1)}:2`])(
    'replays a commit that changed its own range, and is not shared with other marks: %s',
    async (idempotencyKey) => {
      const { client, other } = await start();
      const { mark } = await scan(client, 'k');
      const request = { then: [put('k', 'v')], idempotencyKey };
      expect([await commit(client, [mark], request), await commit(other, [mark], request)]).toEqual([true, true]);
      expect(await commit(other, [(await scan(client, 'k')).mark], request)).toBe('key_reused');
    },
  );

  test('keeps a delayed attempt from committing after another has reported a failure', async () => {
    const { nodes, client, other, keys } = await start();
    const { mark } = await scan(client, 'k');
    const request = { then: [put('mine', 'v')], idempotencyKey: 'key' };
    const resume = holdAll(client, 'prepare');
    const delayed = startCommit(client, [mark], request);
    // A lock in the range fails the retry. It is then released without a write, so the range would hold again.
    const blocker = new Client(nodes, 'n3');
    unshareReads(blocker);
    holdAll(blocker, 'unchanged');
    void startCommit(blocker, [mark], { then: [put(keys[1], 'v')] });
    await nodes.run(100);
    expect(await commit(other, [mark], request)).toBe(false);
    await nodes.until(() => unresolved(nodes) === 0);
    expect(await commit(other, [mark])).toBe(true);
    await resume();
    expect([await client.done(delayed), await client.values(['mine'])]).toEqual([false, [undefined]]);
  });
});

describe('among other writers', () => {
  test('exactly one of many simultaneous inserts into a range commits', async () => {
    const { nodes, client } = await start();
    const clients = nodes.all.map(({ nodeId }) => new Client(nodes, nodeId));
    for (const round of [1, 2, 3]) {
      const { mark } = await scan(client, 'team/');
      const joins = Array.from({ length: 60 }, (_, at) =>
        startCommit(clients[at % 3]!, [mark], { then: [put(`team/${round}-${at}`, 'v')] }),
      );
      const outcomes = await client.done(Promise.all(joins));
      expect(outcomes.filter((outcome) => outcome !== false)).toEqual([true]);
    }
  });

  test('a burst of transactions on ranges of their own all commit', async () => {
    const { client } = await start();
    const run = async (at: number): Promise<boolean | string> => {
      const { mark } = marked(await startPage(client, `own/${at}/`));
      return startCommit(client, [mark], { then: [put(`own/${at}/key`, 'v')] });
    };
    const outcomes = await client.done(Promise.all(Array.from({ length: 500 }, (_, at) => run(at))));
    expect(new Set(outcomes)).toEqual(new Set([true]));
  });

  // Virtual time, so the rate is exact. One partition takes all of it, and compacts its log meanwhile.
  test('transactions commit at their first attempt while other keys take 1,000 puts a second', async () => {
    const nodes = await Nodes.start({ settings: { raft: { logKeepEntries: 1500, compactEntriesMin: 100 } } });
    const [client, writer] = [new Client(nodes), new Client(nodes, 'n2')];
    const puts: Promise<{ readonly type: string }>[] = [];
    let isWriting = true;
    const write = (): void => {
      puts.push(writer.write(put(`${puts.length % 2 === 0 ? 'q' : 's'}/${puts.length % 100}`, 'v'.repeat(1024))));
      if (isWriting) nodes.world.scheduler.after(1, write);
    };
    const startedAt = nodes.now();
    write();
    const outcomes: (boolean | string)[] = [];
    for (const thinkMs of [0, 1000, 10, 1000, 100]) {
      const { mark } = await scan(client, 'r/');
      await nodes.run(thinkMs);
      outcomes.push(await commit(client, [mark], { then: [put(`r/${outcomes.length}`, 'v')] }));
    }
    isWriting = false;
    expect(outcomes).toEqual([true, true, true, true, true]);
    expect(puts.length).toBeGreaterThanOrEqual(Math.floor(nodes.now() - startedAt));
    expect(new Set((await writer.done(Promise.all(puts))).map(({ type }) => type))).toEqual(new Set(['done']));
    expect(nodes.replica(nodes.leaders()[0]!).status().firstIndex).toBeGreaterThan(100);
  });
});
