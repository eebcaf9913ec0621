/** One replica as its callers see it: which requests get which response, and when. */
import { describe, expect, test, vi } from 'vitest';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { defaults } from '../../../src/config/config.ts';
import type { Message } from '../../../src/core/raft/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { batch, touch } from '../../core/kv/partition.ts';
import { heartbeat } from '../../core/raft/member.ts';
import { World } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];

function valueOf(outcome: ReplicaOutcome | undefined): string | undefined {
  if (outcome?.type !== 'value') throw new Error(`no value: ${JSON.stringify(outcome)}`);
  return outcome.record && Buffer.from(outcome.record.value).toString();
}

describe('a write', () => {
  test('is acknowledged once it is committed, and is visible to every read at the leader', async () => {
    const world = await World.start();
    await world.elect('n1');
    const put = world.put('n1', 'a', 'one');
    await world.settle();
    expect(put.outcomes).toEqual([
      {
        type: 'done',
        origin: { partition: 1, term: 1, nodeId: 'n1' },
        result: { type: 'put', revision: 2, generation: 1, created: true, expiresAt: 0 },
        replayed: false,
        logTime: expect.any(Number) as number,
      },
    ]);
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes.map(valueOf)).toEqual(['one']);
  });

  test('is not acknowledged while it is durable only on the leader', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.stalled.add(n2).add(n3);
    const put = world.put('n1', 'a', 'one');
    await world.settle();
    expect(put.outcomes).toEqual([]);
    world.stalled.delete(n3);
    await world.settle();
    expect(put.outcomes).toHaveLength(1);
  });

  test('is acknowledged when it is durable on both followers, even before the leader', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.stalled.add(n1);
    const put = world.put('n1', 'a', 'one');
    await world.settle();
    expect(put.outcomes).toHaveLength(1);
  });

  test('shares one acknowledgement with the writes that became durable with it', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.stalled.add(n2);
    const puts = [];
    // The first is being written. The others arrived one by one and wait for the next batch.
    for (const key of ['a', 'b', 'c']) {
      puts.push(world.put('n1', key, 'one'));
      await world.settle();
    }
    const answers: number[] = [];
    world.onSent = ({ from, message }) => {
      if (from === n2 && message.type === 'AppendEntriesResponse') answers.push(message.index);
    };
    world.stalled.clear();
    await world.settle();
    expect(answers).toEqual([2, 4]);
    expect(puts.map(({ outcomes }) => outcomes.length)).toEqual([1, 1, 1]);
  });

  test('on a follower is refused at once', async () => {
    const world = await World.start();
    await world.elect('n1');
    expect(world.put('n2', 'a', 'one').outcomes).toMatchObject([{ type: 'not_leader' }]);
    expect(world.get('n2', 'a').outcomes).toMatchObject([{ type: 'not_leader' }]);
  });

  test('that no majority confirmed by its deadline is unknown, and may be applied later', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.stalled.add(n2).add(n3);
    const put = world.put('n1', 'a', 'one', 200);
    await world.ticks(3);
    expect(put.outcomes).toEqual([]);
    await world.ticks(2);
    expect(put.outcomes).toEqual([expect.objectContaining({ type: 'unknown' })]);
    world.stalled.clear();
    await world.settle();
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes.map(valueOf)).toEqual(['one']);
    expect(put.outcomes).toHaveLength(1);
  });

  test("whose index was taken by another leader's entry was certainly not applied", async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n1);
    const lost = world.put('n1', 'a', 'lost', 60_000);
    await world.settle();
    await world.elect('n2');
    const won = world.put('n2', 'a', 'won');
    await world.settle();
    expect(won.outcomes).toHaveLength(1);
    expect(lost.outcomes).toEqual([]);
    world.cut.clear();
    await world.ticks(6);
    expect(lost.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });

  test("does not get the result of another leader's write at its index", async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n1);
    world.put('n1', 'a', 'at the index of the next no-op', 60_000);
    const lost = world.put('n1', 'a', 'lost', 60_000);
    await world.elect('n2');
    world.put('n2', 'a', 'won');
    world.cut.clear();
    await world.ticks(6);
    expect(lost.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });

  test('is unknown if its leader truncates it and later uses its index again, before that is committed', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n1);
    const writes = ['a', 'b', 'c'].map((key) => world.put('n1', key, 'truncated', 60_000));
    await world.elect('n2');
    world.cut.clear();
    await world.ticks(6);
    world.node('n2').leadership.transfer(n1);
    await world.ticks(6);
    // The no-ops of two terms have taken the first two indexes.
    expect(writes[2]?.outcomes).toEqual([]);
    world.put('n1', 'c', 'new');
    world.node('n1').drive();
    expect(writes[2]?.outcomes).toMatchObject([{ type: 'unknown' }]);
  });

  test('that was committed after its leader was deposed is reported as done', async () => {
    const world = await World.start();
    await world.elect('n1');
    const put = world.put('n1', 'a', 'one', 60_000);
    // The followers get the entry, but their acknowledgements are lost with the leader's connection.
    world.node('n1').drive();
    world.storage('n1').flush();
    world.mail.forEach(({ from, to, message }) => world.node(to).receive(from, message));
    world.mail = [];
    world.cut.add(n1);
    await world.settle();
    await world.elect('n2');
    expect(put.outcomes).toEqual([]);
    world.cut.clear();
    await world.ticks(6);
    expect(put.outcomes).toMatchObject([{ type: 'done', origin: { term: 1 } }]);
  });

  test('is not committed by the acknowledgement of a member that has restarted since, even in the same turn', async () => {
    const world = await World.start();
    await world.elect('n1');
    await world.ticks(4);
    world.cut.add(n3);
    const held: Message[] = [];
    world.isLost = ({ from, message }) => from === n2 && held.push(message) > 0;
    const put = world.put('n1', 'a', 'one', 60_000);
    await world.settle();
    const leader = world.node('n1');
    for (const message of held) leader.receive(n2, message);
    // Its disk may have been restored to an older state.
    leader.peerRestarted(n2);
    await world.settle();
    expect(held.map(({ type }) => type)).toContain('AppendEntriesResponse');
    expect(put.outcomes).toEqual([]);
    world.isLost = () => false;
    await world.ticks(6);
    expect(put.outcomes).toMatchObject([{ type: 'done', origin: { term: 1 } }]);
  });

  test('beyond the bound on waiting writes is refused as overload', async () => {
    const world = await World.start(undefined, { pendingRequestsMax: 2 });
    await world.elect('n1');
    world.stalled.add(n2).add(n3);
    world.put('n1', 'a', '1');
    await world.settle();
    world.put('n1', 'a', '2');
    expect(world.put('n1', 'a', '3').outcomes).toEqual([expect.objectContaining({ type: 'overloaded' })]);
  });

  test('is refused as overload while too many bytes wait for the disk', async () => {
    const world = await World.start(undefined, { pendingBytesMax: 100 });
    await world.elect('n1');
    world.stalled.add(n1);
    world.put('n1', 'a', 'x'.repeat(200));
    world.node('n1').drive();
    expect(world.put('n1', 'a', '3').outcomes).toEqual([expect.objectContaining({ type: 'overloaded' })]);
  });

  test.each([{ pendingRequestsMax: 1 }, { pendingBytesMax: 100 }])(
    'that renews a lease is taken beyond %o',
    async (limits) => {
      const world = await World.start(undefined, limits);
      await world.elect('n1');
      world.stalled.add(n1);
      world.put('n1', 'a', 'x'.repeat(200));
      world.node('n1').drive();
      expect(world.put('n1', 'a', '3').outcomes).toMatchObject([{ type: 'overloaded' }]);
      const ids = [{ home: 1, revision: 1 }];
      const renewal = world.propose('n1', { type: 'lease', step: 'renew', ids, owner: undefined });
      world.stalled.delete(n1);
      await world.settle();
      expect(renewal.outcomes).toMatchObject([{ type: 'done' }]);
    },
  );

  test("that is a split's own step is taken beyond the bound on waiting writes", async () => {
    const world = await World.start(undefined, { pendingRequestsMax: 1 });
    const leader = await world.elect('n1');
    world.put('n1', 'a', '1');
    expect(world.put('n1', 'a', '2').outcomes).toMatchObject([{ type: 'overloaded' }]);
    const step = leader.split.proposeFirst(encodeCommand({ type: 'split', step: 'drop', keys: [] }), Infinity);
    await world.settle();
    expect(await step).toMatchObject({ type: 'done' });
  });

  test('is refused at once by a leader that has stopped', async () => {
    const world = await World.start();
    (await world.elect('n1')).stop();
    expect(world.put('n1', 'a', '1').outcomes).toMatchObject([{ type: 'not_leader' }]);
  });
});

describe('a read', () => {
  test('waits for a quorum, and returns no value while both followers are unresponsive', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n2).add(n3);
    const get = world.get('n1', 'a', 60_000);
    await world.settle();
    expect(get.outcomes).toEqual([]);
    await world.ticks(40);
    expect(get.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });

  test('that meets its deadline is refused, not unknown', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n2).add(n3);
    const get = world.get('n1', 'a', 100);
    await world.ticks(3);
    expect(get.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });

  test('reads of one turn share a round', async () => {
    const world = await World.start();
    await world.elect('n1');
    const gets = Array.from({ length: 10 }, (_, i) => world.get('n1', `k${i}`));
    world.node('n1').drive();
    const rounds = world.mail.filter(({ message }) => message.type === 'Heartbeat' && message.readRound > 0);
    expect(rounds).toHaveLength(1);
    await world.settle();
    expect(gets.every((get) => get.outcomes.length === 1)).toBe(true);
  });

  test('does not wait for a heartbeat when the node that was asked to confirm it is gone', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n2);
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes).toEqual([]);
    world.node('n1').peerChanged(n2);
    await world.settle();
    expect(get.outcomes.map(valueOf)).toEqual([undefined]);
  });

  test('is not served by a deposed leader that returns from isolation', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.put('n1', 'a', 'old');
    await world.settle();
    world.cut.add(n1);
    await world.elect('n2');
    world.put('n2', 'a', 'new');
    await world.settle();
    world.cut.clear();
    const stale = world.get('n1', 'a');
    await world.ticks(6);
    expect(stale.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });
});

describe('the state', () => {
  test('survives a crash of all replicas with exactly the acknowledged writes', async () => {
    const world = await World.start();
    await world.elect('n1');
    const put = world.put('n1', 'a', 'one');
    await world.settle();
    expect(put.outcomes).toHaveLength(1);
    for (const { nodeId } of world.members) {
      world.storages.set(nodeId, await world.storage(nodeId).crash({ startCount: 2 }));
      world.host(nodeId);
    }
    world.leaders.clear();
    await world.elect('n1');
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes.map(valueOf)).toEqual(['one']);
  });

  test('is the same on every replica', async () => {
    const world = await World.start();
    await world.elect('n1');
    for (let i = 0; i < 20; i += 1) world.put('n1', `k${i % 7}`, `v${i}`);
    await world.settle();
    await world.ticks(4);
    const states = world.members.map(({ nodeId }) => world.node(nodeId).machineState());
    expect(states[0]?.keys).toBe(7);
    expect(states[1]).toEqual(states[0]);
    expect(states[2]).toEqual(states[0]);
  });
});

test('a message that claims to be from a member on another node is dropped', async () => {
  const world = await World.start();
  await world.elect('n1');
  const term = world.node('n2').status().term;
  const heartbeat = { type: 'Heartbeat', from: 1, to: 2, term: term + 5, leaderCommit: 0, readRound: 0, logTime: 0 };
  world.node('n2').receive(n3, heartbeat as never);
  await world.settle();
  expect(world.node('n2').status().term).toBe(term);
});

test('when the node stops, a write in flight is unknown and all other requests are not applied', async () => {
  const world = await World.start();
  await world.elect('n1');
  world.stalled.add(n2).add(n3);
  const begun = world.put('n1', 'a', '1');
  await world.settle();
  const queued = world.put('n1', 'a', '2');
  const read = world.get('n1', 'a');
  world.node('n1').stop();
  expect(begun.outcomes).toEqual([expect.objectContaining({ type: 'unknown' })]);
  expect(queued.outcomes).toMatchObject([{ type: 'not_leader' }]);
  expect(read.outcomes).toMatchObject([{ type: 'not_leader' }]);
});

test('heartbeats carry log time, which a follower adopts', async () => {
  const world = await World.start();
  await world.elect('n1');
  await world.ticks(4);
  const put = world.put('n1', 'a', '1');
  world.node('n1').drive();
  const append = world.mail.find(({ message }) => message.type === 'AppendEntriesRequest')?.message;
  if (append?.type !== 'AppendEntriesRequest') throw new Error('no append');
  const logTime = Buffer.from(append.entries[0]?.body ?? []).readBigUInt64BE(4);
  expect(Number(logTime)).toBe(1_000_000 + world.now);
  await world.settle();
  expect(put.outcomes).toHaveLength(1);
});

test('a stopped replica ignores ticks and requests no turn', async () => {
  const world = await World.start();
  await world.elect('n1');
  const replica = world.node('n1');
  replica.stop();
  const before = replica.status();
  const compact = vi.spyOn(world.storage('n1'), 'durableAppliedIndex');
  for (let tick = 0; tick < 100; tick += 1) replica.tick();
  expect(replica.status()).toEqual(before);
  expect(compact).not.toHaveBeenCalled();
});

test('a leader that is one tick late catches up, and skips no heartbeat', async () => {
  const world = await World.start(undefined, { quiesceTicks: 0 });
  await world.elect('n1');
  await world.ticks(10);
  const sentAt: number[] = [];
  world.onSent = ({ to, message }) => {
    if (to === 'n2' && message.type === 'Heartbeat') sentAt.push(world.now);
  };
  await world.ticks(40);
  expect(sentAt).toHaveLength(40 / defaults.raft.heartbeatTicks);
  const gaps = sentAt.slice(1).map((at, position) => at - (sentAt[position] as number));
  expect(Math.max(...gaps)).toBeLessThanOrEqual((defaults.raft.heartbeatTicks + 1) * defaults.raft.tickMs);
});

describe('when the state is written slowly', () => {
  const pendingBytesMax = 4000;

  test('a follower keeps a bounded part in memory, and applies the rest from its log later', async () => {
    const world = await World.start(undefined, { pendingBytesMax, logCacheBytesMax: 0 });
    await world.elect('n1');
    world.stateStalled.add(n3);
    const puts = [];
    for (let i = 0; i < 50; i += 1) {
      puts.push(world.put('n1', `key ${i}`, 'x'.repeat(200)));
      await world.ticks(2);
    }
    // The next heartbeat tells all followers that the last one is committed.
    await world.ticks(10);
    expect(puts.map(({ outcomes }) => outcomes[0]?.type)).toEqual(puts.map(() => 'done'));
    const { commitIndex, appliedIndex } = world.node('n3').status();
    expect(commitIndex).toBe(world.node('n1').status().commitIndex);
    expect(appliedIndex).toBeLessThan(commitIndex / 2);
    expect(world.storage('n3').stagedBytes()).toBeLessThan(pendingBytesMax + 1000);
    world.stateStalled.clear();
    await world.ticks(20);
    expect(world.node('n3').status().appliedIndex).toBe(commitIndex);
    expect(world.node('n3').machineState()).toEqual(world.node('n1').machineState());
  });

  test('applying stops between small entries that rewrite large values', async () => {
    const world = await World.start(undefined, { pendingBytesMax });
    await world.elect('n1');
    const keys = Array.from({ length: 8 }, (_, n) => `key ${n}`);
    for (const key of keys) {
      world.put('n1', key, 'x'.repeat(3000));
      await world.ticks(2);
    }
    world.stateStalled.add(n1);
    const touches = keys.map((key) => world.propose('n1', batch(touch(key, 60_000))));
    await world.ticks(6);
    expect(world.storage(n1).stagedBytes()).toBeGreaterThan(pendingBytesMax);
    expect(world.storage(n1).stagedBytes()).toBeLessThan(pendingBytesMax + 4000);
    world.stateStalled.clear();
    await world.ticks(15);
    expect(touches.map(({ outcomes }) => outcomes[0]?.type)).toEqual(keys.map(() => 'done'));
    expect(world.node(n1).machineState()).toMatchObject({ expiring: keys.length });
    expect(world.node(n1).status().appliedIndex).toBe(world.node('n2').status().appliedIndex);
  });

  test('a leader refuses new writes, and completes the accepted ones', async () => {
    // One entry at a time.
    const world = await World.start(undefined, { pendingBytesMax, applyBytesMax: 1 });
    await world.elect('n1');
    world.stateStalled.add(n1);
    const taken = [
      world.put('n1', 'a', 'x'.repeat(3000)),
      world.put('n1', 'b', 'x'.repeat(3000)),
      world.put('n1', 'c', ''),
    ];
    await world.settle();
    expect(world.storage('n1').stagedBytes()).toBeGreaterThan(pendingBytesMax);
    expect(taken.map(({ outcomes }) => outcomes[0]?.type)).toEqual(['done', 'done', 'done']);
    const get = world.get('n1', 'c');
    const refused = world.put('n1', 'd', '');
    await world.settle();
    expect(get.outcomes.map(valueOf)).toEqual(['']);
    expect(refused.outcomes[0]?.type).toBe('overloaded');
  });
});

test('a full mailbox drops further messages', async () => {
  const world = await World.start(undefined, { mailboxMessagesMax: 2 });
  for (let count = 0; count < 3; count += 1) world.node('n2').receive(n1, heartbeat({ from: 1, to: 2, term: 1 }));
  expect(world.node('n2').queues().messages).toBe(2);
});
