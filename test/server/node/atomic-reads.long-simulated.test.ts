/** Read-only transactions on whole nodes: no log entry in the usual case, and one instant in every case. */
import { describe, expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Comparison } from '../../../src/core/kv/commands/transaction.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, get, put, touch } from '../../core/kv/partition.ts';
import { keyIn, started, write } from './backup-world.ts';
import {
  commit,
  costOf,
  readAroundWrite,
  readBeforeFinish,
  readMovingToken,
  readPastDeposedLeader,
  SteppedRead,
  transact,
  twoKeys,
  valuesOf,
  warmUp,
} from './read-world.ts';
import type { Nodes } from './world.ts';

const read = (nodes: Nodes, keys: readonly string[], at = 'n3', context = clientContext(5000)): Promise<string> =>
  valuesOf(nodes, transact(nodes, at, { then: keys.map(get) }, context));

/** The log entries that `work` adds in both partitions. */
async function entriesOf(nodes: Nodes, work: () => Promise<unknown>): Promise<number> {
  const last = (id: number): number =>
    Math.max(...nodes.all.map((node) => node.replica(id as PartitionId)?.status().lastIndex ?? 0));
  const before = last(1) + last(2);
  await work();
  return last(1) + last(2) - before;
}

function hasValue(key: string, value: string): Comparison {
  const any = { exists: undefined, revision: undefined, version: undefined };
  return { key: Buffer.from(key), value: Buffer.from(value), ...any };
}

describe('the usual case', () => {
  test('costs one request per other leader, no round and no log entry', async () => {
    const { nodes, x, y } = await twoKeys({ settings: { raft: { quiesceTicks: 1 } } });
    await commit(nodes, put(x, '1'), put(y, '2'));
    await warmUp(nodes);
    const work = async () => expect(await read(nodes, [y, 'absent', x, y], 'n1')).toBe('2 - 1 2');
    expect(await costOf(nodes, work)).toEqual({ requests: ['n1>n2 read.many'], rounds: [] });
    expect(await entriesOf(nodes, work)).toBe(0);
    expect(nodes.node('n1').kv()!.transactions.reads).toEqual({ lock_free: 2, fallback: 0 });
  });

  test.each([
    ['five voters', { nodes: 5 }],
    ['nodes that hold no replica', { nodes: 5, replicationFactor: 1 }],
  ])('needs no log entry with %s', async (_, options) => {
    const { nodes, x, y } = await twoKeys(options);
    await commit(nodes, put(x, '1'), put(y, '2'));
    const work = async () => {
      for (const { nodeId } of nodes.all) expect(await read(nodes, [x, y], nodeId)).toBe('1 2');
    };
    expect(await entriesOf(nodes, work)).toBe(0);
  });

  test('comparisons choose the branch', async () => {
    const { nodes, x, y } = await twoKeys();
    await commit(nodes, put(x, '1'), put(y, '2'));
    const run = (value: string) => {
      const compare = [hasValue(x, '1'), hasValue(y, value)];
      return valuesOf(nodes, transact(nodes, 'n3', { compare, then: [get(x)], otherwise: [get(y), get(x)] }));
    };
    expect(await entriesOf(nodes, async () => expect([await run('2'), await run('9')]).toEqual(['1', '2 1']))).toBe(0);
  });

  test('keys of one partition take one read, which may be redirected', async () => {
    const { nodes, x } = await twoKeys();
    await commit(nodes, put(x, '1'));
    const keys = [x, keyIn(nodes, 1, 'other')];
    const stepped = new SteppedRead(nodes, keys, { observes: false });
    expect([await stepped.finish(), stepped.reads]).toEqual(['1 -', 1]);
    expect(await read(nodes, keys, 'n3', { ...clientContext(5000), route: 'redirect' })).toBe('not_leader');
  });

  test('an absent key needs no second collection while other keys of its partition are written', async () => {
    const { nodes, x, y } = await twoKeys();
    const stepped = new SteppedRead(nodes, [x, y]);
    await commit(nodes, put(keyIn(nodes, 1, 'other'), 'v'));
    expect([await stepped.finish(), stepped.reads]).toEqual(['- -', 2]);
  });

  test('a burst is served', async () => {
    const { nodes, x, y } = await twoKeys();
    await commit(nodes, put(x, '1'), put(y, '2'));
    const burst = Array.from({ length: 2000 }, () => transact(nodes, 'n1', { then: [get(x), get(y)] }));
    const { outcome } = await nodes.done(Promise.all(burst));
    expect(new Set(outcome.map(({ type }) => type))).toEqual(new Set(['done']));
  });
});

describe('one instant', () => {
  test('a write between two partitions’ reads makes all of them read again', async () => {
    expect(await readAroundWrite()).toBe('new new');
  });

  test('a collection starts only when the previous one has ended', async () => {
    const { nodes, x, y } = await twoKeys();
    const stepped = new SteppedRead(nodes, [x, y], { observes: false });
    await stepped.serve(1);
    await nodes.run(100);
    expect(stepped.reads).toBe(2);
    expect([await stepped.finish(), stepped.reads]).toEqual(['- -', 4]);
  });

  test('a key that appears and vanishes between two collections counts as changed', async () => {
    expect(await readMovingToken()).toBe('token -');
  });

  test('and does so when the log no longer shows it', async () => {
    const raft = { logKeepEntries: 0, compactEntriesMin: 1 };
    expect(await readMovingToken({ settings: { raft } })).toBe('token -');
  });

  test('a touch counts as a change, although it keeps the revision', async () => {
    const { nodes, x, y } = await twoKeys();
    await commit(nodes, put(x, '1'), put(y, '2'));
    const stepped = new SteppedRead(nodes, [x, y]);
    await commit(nodes, touch(x, 60_000));
    expect([await stepped.finish(), stepped.reads]).toEqual(['1 2', 4]);
  });

  test('it waits for the unfinished share of a transaction that was acknowledged', async () => {
    expect(await readBeforeFinish()).toBe('new new');
  });

  test.each(['n1', 'n2'] as const)('a deposed leader serves none through %s', async (at) => {
    expect(await readPastDeposedLeader(at, 'atomic read')).toBe('no_leader');
  });

  test('an expired key is removed by a log entry before it is reported absent', async () => {
    const { nodes, x, y } = await twoKeys();
    await write(nodes, 'n2', put(y, 'v', { ttlMs: 500 }));
    const leader = nodes.node('n2').replica(2 as PartitionId)!;
    // No sweep runs without ticks.
    Object.assign(leader, { tick: () => undefined });
    await nodes.run(510);
    const keys = (): number => leader.machineState().keys;
    expect([keys(), await read(nodes, [x, y]), keys()]).toEqual([1, '- -', 0]);
  });

  test('expiry times are converted to the log time of the response', async () => {
    const { nodes, x, y } = await twoKeys();
    await commit(nodes, put(x, '1'), put(y, '2', { ttlMs: 60_000 }));
    const stepped = new SteppedRead(nodes, [x, y]);
    await stepped.serve(1);
    // Partition 2 responds at a log time that is 5 s later.
    await nodes.run(5000);
    await stepped.finish();
    const { result, logTime } = (await stepped.outcome) as never as {
      result: { results: [unknown, { record: { expiresAt: number } }] };
      logTime: number;
    };
    expect(Math.round((result.results[1].record.expiresAt - logTime) / 1000)).toBe(55);
  });

  test('a partition that is closed for a restore refuses it', async () => {
    const { nodes, x, y } = await twoKeys();
    const stepped = new SteppedRead(nodes, [x, y]);
    const body = encodeCommand({ type: 'restore', step: 'close', attempt: 1 });
    const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 } as const;
    const closing = nodes.node('n2').execute({ type: 'write', partition: 2 as PartitionId, body }, options);
    await nodes.done(started(nodes, 'n2', closing));
    expect(await stepped.finish()).toBe('restoring');
  });
});

describe('the log', () => {
  test('takes over after three collections, so writers cannot starve a reader', async () => {
    const { nodes, x, y } = await twoKeys();
    const stepped = new SteppedRead(nodes, [x, y]);
    for (const value of ['1', '2', '3']) {
      await commit(nodes, put(x, value), del(y));
      await stepped.serve(1, 2);
    }
    expect([await stepped.finish(), stepped.reads]).toEqual(['3 -', 6]);
  });

  test('keeps a request with an idempotency key, whose retry gets the first result', async () => {
    const { nodes, x, y } = await twoKeys();
    for (const value of ['first', 'second']) {
      await commit(nodes, put(x, value));
      expect(await read(nodes, [x, y], 'n3', clientContext(5000, 'same'))).toBe('first -');
    }
  });

  test('decides about large reads, so the limit is the same', async () => {
    const { nodes, x, y } = await twoKeys();
    const large = 'v'.repeat(700_000);
    await commit(nodes, put(x, large));
    expect(await read(nodes, [x, x, y])).toHaveLength(2 * large.length + 3);
    expect(await read(nodes, [x, x, x, y])).toBe('value_too_large');
    expect(await read(nodes, [x, x, x])).toBe('value_too_large');
  });
});
