/** A replica never underestimates the age of its state. */
import { describe, expect, test } from 'vitest';
import { LogClock } from '../../../../src/cluster/replica/expiry/log-clock.ts';
import { Freshness } from '../../../../src/cluster/replica/read/freshness.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../../../src/core/raft/types.ts';
import { put } from '../../../core/kv/partition.ts';
import { VirtualClock } from '../../virtual-clock.ts';
import { lagBehindRestartedVoters, staleUnderUnknowingLeader } from '../stories.ts';
import { World } from '../world.ts';

const tickMs = 50;

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  return world;
}

function staleOf(world: World, name: string): { value: string | undefined; stalenessMs: number; estimated: boolean } {
  const found = world.node(name).staleRead(Buffer.from('a'));
  if (found === undefined) throw new Error(`${name} has nothing`);
  const { record, stalenessMs, estimated } = found;
  return { value: record && Buffer.from(record.value).toString(), stalenessMs, estimated };
}

describe('a stale read', () => {
  test('is fresh on leader and followers while they are connected', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'one');
    await world.ticks(10);
    for (const name of ['n1', 'n2', 'n3']) {
      const { value, stalenessMs, estimated } = staleOf(world, name);
      expect([value, estimated]).toEqual(['one', false]);
      // Heartbeats are sent every second tick, and each carries the point that a quorum confirmed for the previous one.
      expect(stalenessMs).toBeLessThanOrEqual(4 * tickMs);
    }
  });

  test('is fresh on a sole voter, which sends no heartbeats', async () => {
    const world = await World.start(['n1'], {});
    await world.ticks(30);
    world.put('n1', 'a', 'one');
    await world.ticks(100);
    expect(staleOf(world, 'n1')).toEqual({ value: 'one', stalenessMs: 0, estimated: false });
  });

  test('is fresh while entries replace heartbeats', async () => {
    const world = await ledByN1();
    const writeFor = async (ticks: number): Promise<void> => {
      for (let tick = 1; tick <= ticks; tick += 1) {
        world.put('n1', 'a', `${tick}`);
        await world.ticks(1);
      }
    };
    await writeFor(10);
    let heartbeats = 0;
    world.onSent = ({ message }) => void (heartbeats += message.type === 'Heartbeat' ? 1 : 0);
    await writeFor(20);
    expect(heartbeats).toBe(0);
    for (const name of ['n1', 'n2', 'n3']) {
      const { stalenessMs, estimated } = staleOf(world, name);
      expect([name, estimated]).toEqual([name, false]);
      // Each entry tells a follower that the previous one is committed.
      expect(stalenessMs).toBeLessThanOrEqual(2 * tickMs);
    }
  });

  test('needs no heartbeats with occasional entries, and takes its age from a recent one', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    let heartbeats = 0;
    const writeEvery = async (ticks: number, times: number): Promise<void> => {
      for (let time = 1; time <= times; time += 1) {
        world.put('n1', 'a', `${ticks} ${time}`);
        await world.ticks(ticks);
      }
    };
    await writeEvery(1, 10);
    world.onSent = ({ message }) => void (heartbeats += message.type === 'Heartbeat' ? 1 : 0);
    // Heartbeats would be sent every second tick.
    await writeEvery(3, 10);
    expect(heartbeats).toBe(0);
    await world.ticks(4);
    expect(heartbeats).toBe(2);
    expect(staleOf(world, 'n3').value).toBe('3 10');
    await writeEvery(6, 10);
    expect(heartbeats).toBeGreaterThan(30);
  });

  test('sends a heartbeat to a follower that does not acknowledge entries, however many follow', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    const writeFor = async (ticks: number): Promise<void> => {
      for (let tick = 1; tick <= ticks; tick += 1) {
        world.put('n1', 'a', `${tick}`);
        await world.ticks(1);
      }
    };
    await writeFor(10);
    let heartbeats = 0;
    world.onSent = ({ to, message }) => void (heartbeats += to === 'n3' && message.type === 'Heartbeat' ? 1 : 0);
    world.isLost = ({ to }) => to === 'n3';
    await writeFor(8);
    expect(heartbeats).toBeGreaterThanOrEqual(3);
    world.isLost = () => false;
    await writeFor(4);
    await world.ticks(8);
    expect(staleOf(world, 'n3').value).toBe('4');
  });

  test('is not reported fresh from old entries by a replica that has received no log time since it started', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    world.put('n1', 'a', 'one');
    await world.ticks(10);
    world.cut.add('n3' as NodeId);
    world.put('n1', 'a', 'two');
    await world.ticks(5);
    await world.kill('n3');
    await world.ticks(100);
    world.host('n3' as NodeId);
    world.cut.clear();
    world.isLost = ({ to, message }) => to === 'n3' && message.type === 'Heartbeat';
    world.node('n1').peerRestarted('n3' as NodeId);
    world.put('n1', 'b', 'three');
    await world.ticks(1);
    expect(staleOf(world, 'n3').estimated).toBe(true);
    world.isLost = () => false;
    await world.ticks(10);
    expect(staleOf(world, 'n3')).toMatchObject({ value: 'two', estimated: false });
  });

  test('ages on an isolated follower by the time that it misses', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    world.put('n1', 'a', 'one');
    await world.ticks(10);
    world.cut.add('n3' as NodeId);
    await world.ticks(20);
    world.put('n1', 'a', 'two');
    await world.ticks(10);
    const old = staleOf(world, 'n3');
    expect(old.value).toBe('one');
    expect(old.stalenessMs).toBeGreaterThanOrEqual(10 * tickMs);
    expect(staleOf(world, 'n2')).toMatchObject({ value: 'two' });
    world.cut.clear();
    await world.ticks(40);
    expect(staleOf(world, 'n3').value).toBe('two');
    expect(staleOf(world, 'n3').stalenessMs).toBeLessThanOrEqual(4 * tickMs);
  });

  test('is not reported fresh by a deposed leader, or by its remaining follower', async () => {
    const world = await World.start(['n1', 'n2', 'n3', 'n4', 'n5']);
    await world.elect('n1');
    world.put('n1', 'a', 'one');
    await world.ticks(10);
    const before = staleOf(world, 'n1').stalenessMs;
    // n1 and n2 reach only each other.
    world.isLost = ({ from, to }) => ['n1', 'n2'].includes(from) !== ['n1', 'n2'].includes(to);
    await world.ticks(10);
    expect(world.node('n1').status().role).toBe('leader');
    for (const name of ['n1', 'n2'])
      expect(staleOf(world, name).stalenessMs).toBeGreaterThanOrEqual(before + 9 * tickMs);
  });

  test('is older on a follower that gets heartbeats but lacks committed entries', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'one');
    await world.ticks(10);
    world.isLost = ({ to, message }) => to === 'n3' && message.type === 'AppendEntriesRequest';
    world.put('n1', 'a', 'two');
    await world.ticks(20);
    expect(staleOf(world, 'n3').value).toBe('one');
    expect(staleOf(world, 'n3').stalenessMs).toBeGreaterThanOrEqual(15 * tickMs);
    expect(staleOf(world, 'n2').value).toBe('two');
  });

  test('is not reported fresh by a new leader that does not know its predecessor’s commit index yet', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    const { value, stalenessMs } = await staleUnderUnknowingLeader(world);
    expect(value).toBe('one');
    expect(stalenessMs).toBeGreaterThanOrEqual(15 * tickMs);
    // Once its no-op is committed, it knows the commit index.
    world.isLost = () => false;
    await world.ticks(10);
    expect(staleOf(world, 'n3').value).toBe('two');
    expect(staleOf(world, 'n3').stalenessMs).toBeLessThanOrEqual(4 * tickMs);
  });

  test.each(['keeps running', 'restarts too'])(
    'counts the time that restarted voters have lost, on a lagging follower that %s',
    async (follower) => {
      const world = await ledByN1({ quiesceTicks: 0 });
      await lagBehindRestartedVoters(world, follower === 'keeps running' ? ['n1', 'n2'] : ['n1', 'n2', 'n3']);
      expect(staleOf(world, 'n3').value).toBe('one');
      expect(staleOf(world, 'n3').stalenessMs).toBeGreaterThanOrEqual(210 * tickMs);
      world.isLost = () => false;
      await world.ticks(10);
      expect(staleOf(world, 'n3')).toMatchObject({ value: 'two', estimated: false });
      expect(staleOf(world, 'n3').stalenessMs).toBeLessThanOrEqual(4 * tickMs);
    },
  );

  test('wakes a quiesced group, so that the next read gets a tighter bound', async () => {
    const world = await ledByN1({ quiesceTicks: 5 });
    world.put('n1', 'a', 'one');
    await world.ticks(60);
    expect(world.node('n2').status().quiesced).toBe(true);
    expect(staleOf(world, 'n2').stalenessMs).toBeGreaterThan(20 * tickMs);
    let youngest = Infinity;
    for (let waited = 0; waited < 40; waited += 1) {
      await world.ticks(1);
      youngest = Math.min(youngest, staleOf(world, 'n2').stalenessMs);
    }
    expect(youngest).toBeLessThanOrEqual(4 * tickMs);
    expect(world.leaders.get('n2' as NodeId)?.nodeId).toBe('n1');
  });

  test('does not return an expired key', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    world.propose('n1', put('a', 'one', { ttlMs: 1000 }));
    await world.ticks(10);
    expect(staleOf(world, 'n2').value).toBe('one');
    world.cut.add('n2' as NodeId);
    await world.ticks(15);
    expect(staleOf(world, 'n2').value).toBeUndefined();
  });

  test('has an estimated age until a leader is heard, and is not served by an empty replica', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'one');
    await world.ticks(5);
    await world.kill('n3');
    world.cut.add('n3' as NodeId);
    world.host('n3' as NodeId);
    expect(staleOf(world, 'n3')).toMatchObject({ value: 'one', estimated: true });
    const empty = await World.start();
    expect(empty.node('n1').staleRead(Buffer.from('a'))).toBeUndefined();
  });
});

describe('after the log clock has moved to a term whose time is lower', () => {
  const [oldTerm, newTerm] = [1, 2] as [Term, Term];
  const point = (index: number, freshTime: number) => ({ freshIndex: index as LogIndex, freshTime });

  /** A follower at log time 9000 that has applied index 1. The new term continues from 2000. */
  function follower() {
    const clock = new VirtualClock();
    const state = {
      appliedIndex: 1,
      appliedTerm: oldTerm,
      logTime: 1000,
      keys: 0,
      bytes: 0,
      expiring: 0,
      remembered: 0,
    };
    const logClock = new LogClock(clock, { timeTerm: oldTerm, logTime: 1000 });
    const freshness = new Freshness({ self: 1 as ReplicaId, state: () => state, logClock, clock });
    logClock.follow({ timeTerm: oldTerm, logTime: 9000 });
    freshness.heard(oldTerm, point(1, 1000));
    return { freshness, state, enterNewTerm: () => logClock.follow({ timeTerm: newTerm, logTime: 2000 }) };
  }

  test('a late heartbeat of the old term does not lower the age', () => {
    const { freshness, enterNewTerm } = follower();
    enterNewTerm();
    freshness.heard(oldTerm, point(1, 1900));
    expect(freshness.ageMs()).toBe(8000);
  });

  test('nor does a point of the old term whose index is applied only now', () => {
    const { freshness, state, enterNewTerm } = follower();
    freshness.heard(oldTerm, point(2, 1900));
    enterNewTerm();
    state.appliedIndex = 2;
    expect(freshness.ageMs()).toBe(8000);
  });

  test('an entry of the new term counts only once its leader has told the time', () => {
    const { freshness, state, enterNewTerm } = follower();
    enterNewTerm();
    Object.assign(state, { appliedIndex: 2, appliedTerm: newTerm, logTime: 2000 });
    expect(freshness.ageMs()).toBe(8000);
    freshness.heard(newTerm, point(0, 0));
    expect(freshness.ageMs()).toBe(0);
  });

  test('an acknowledgement from its old leadership does not confirm the heartbeats of its new one', () => {
    const { freshness, enterNewTerm } = follower();
    const configuration = { voters: [1, 2, 3], votersOutgoing: [] } as unknown as Configuration;
    freshness.heartbeatAcknowledged(2 as ReplicaId, 8000, configuration);
    enterNewTerm();
    freshness.heartbeat(2000, 1 as LogIndex, configuration);
    expect(freshness.ageMs()).toBe(8000);
  });

  test('a late acknowledgement of a heartbeat that it sent as the old leader does not count', () => {
    const { freshness, enterNewTerm } = follower();
    const configuration = { voters: [1, 2, 3], votersOutgoing: [] } as unknown as Configuration;
    freshness.heartbeat(9000, 1 as LogIndex, configuration);
    enterNewTerm();
    freshness.heartbeatAcknowledged(2 as ReplicaId, 9000, configuration);
    expect(freshness.ageMs()).toBe(8000);
  });
});

test('an acknowledgement confirms its own heartbeat, and none that was sent later', async () => {
  const clock = new VirtualClock();
  const state = { appliedIndex: 1, appliedTerm: 1, logTime: 0, keys: 0, bytes: 0, expiring: 0, remembered: 0 };
  const logClock = new LogClock(clock, { timeTerm: 1 as Term, logTime: 1000 });
  const freshness = new Freshness({ self: 1 as ReplicaId, state: () => state, logClock, clock });
  const configuration = { voters: [1, 2, 3], votersOutgoing: [] } as unknown as Configuration;
  const firstAt = logClock.now();
  freshness.heartbeat(firstAt, 1 as LogIndex, configuration);
  await clock.advance(100);
  freshness.heartbeat(logClock.now(), 1 as LogIndex, configuration);
  freshness.heartbeatAcknowledged(2 as ReplicaId, firstAt, configuration);
  expect(freshness.ageMs()).toBe(100);
});
