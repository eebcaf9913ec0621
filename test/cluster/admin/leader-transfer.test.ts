/** Leadership transfers requested on any node: their routing, their waits, and the accuracy of each outcome. */
import { describe, expect, test } from 'vitest';
import { notServingReasons } from '../../../src/core/ports/failure-reasons.ts';
import { remoteFailure } from '../../../src/network/transport/requests.ts';
import type { TransferOutcome } from '../../../src/cluster/admin/transfer-types.ts';
import { failure, hint, limits, partition } from '../routing/router-world.ts';
import { TransferWorld } from './transfer-world.ts';
import { serve } from '../../network/rpc/serve.ts';

const never = new Promise<never>(() => undefined);

function done(leader: string, term: number): unknown {
  return { type: 'done', partition, leader, term };
}

function noLeader(outcome: TransferOutcome): void {
  expect(outcome).toMatchObject({ type: 'no_leader', partition });
}

describe('on the leader', () => {
  test('starts once, and is done when the replica hears from the target as its leader', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(217, () => world.elect('n2', 4));
    const { outcome, tookMs } = await world.move('n1', 'n2');
    expect(outcome).toEqual(done('n2', 4));
    expect(tookMs, 'it was woken, not polled').toBe(217);
    expect([world.begun(), world.asked]).toEqual([['n1>n2'], []]);
  });

  test('finds the new leader by polling if there is no notification', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(217, () => (world.node('n1').replica.knows = hint('n2', 4)));
    const { outcome, tookMs } = await world.move('n1', 'n2');
    expect(outcome).toEqual(done('n2', 4));
    expect(tookMs).toBeLessThanOrEqual(217 + limits.leaderRetryDelayMs);
  });

  test('waits through the moment without a leader', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(100, () => {
      world.node('n1').replica.knows = undefined;
      world.node('n1').transfers.leaderChanged(partition);
    });
    world.clock.after(150, () => world.elect('n2', 4));
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 4), tookMs: 150 });
  });

  test('is done at once if this node leads and is the target', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    expect(await world.move('n1', 'n1')).toEqual({ outcome: done('n1', 3), tookMs: 0 });
    expect([world.begun(), world.asked]).toEqual([[], []]);
  });

  test('a node without a voting replica is refused, with the reason', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    const { outcome, tookMs } = await world.move('n1', 'n4');
    expect(outcome).toEqual({ type: 'refused', partition, detail: 'n4 holds no replica' });
    expect(tookMs).toBe(0);
  });

  test('is unknown at the deadline if the target never leads, and is not restarted', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    const { outcome, tookMs } = await world.move('n1', 'n2', { timeoutMs: 3000 });
    expect(outcome).toMatchObject({ type: 'unknown', partition });
    expect(tookMs).toBeGreaterThanOrEqual(3000);
    expect(tookMs).toBeLessThanOrEqual(3000 + limits.deadlineSweepMs);
    expect(world.begun()).toEqual(['n1>n2']);
  });

  test('reports at once that it is not done if a third node is elected', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(100, () => {
      world.node('n1').replica.standing = 'uncertain';
      world.elect('n3', 4);
    });
    const { outcome, tookMs } = await world.move('n1', 'n2');
    expect(outcome).toMatchObject({ type: 'unknown', detail: expect.stringContaining('n3 leads') as string });
    expect(tookMs).toBe(100);
    expect(world.begun()).toEqual(['n1>n2']);
  });

  test.each([
    ['abandoned', 'not_moved'],
    ['uncertain', 'unknown'],
  ] as const)('the leader gives it up (%s): told soon, and not begun again', async (standing, type) => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(600, () => (world.node('n1').replica.standing = standing));
    const { outcome, tookMs } = await world.move('n1', 'n2', { timeoutMs: 60_000 });
    expect(outcome).toMatchObject({ type, partition, detail: expect.stringContaining('n1 leads') as string });
    expect(tookMs).toBeLessThanOrEqual(600 + limits.leaderRetryDelayMs);
    expect(world.begun()).toEqual(['n1>n2']);
  });

  test('keeps waiting while there is no leader, because the target may win the election', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    world.clock.after(100, () => {
      world.node('n1').replica.standing = 'uncertain';
      world.node('n1').replica.knows = undefined;
      world.node('n1').transfers.leaderChanged(partition);
    });
    world.clock.after(150, () => world.elect('n2', 4));
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 4), tookMs: 150 });
  });

  test('goes to the new leader if the replica was deposed before it started', async () => {
    const world = new TransferWorld();
    world.elect('n2', 4);
    const { replica } = world.node('n1');
    replica.knows = hint('n1', 3);
    replica.answer = () => {
      replica.knows = hint('n2', 4);
      return { type: 'not_leader' };
    };
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 4), tookMs: 0 });
    expect(world.asked).toEqual(['n1>n2']);
  });
});

describe('on a follower', () => {
  test('the leader waits for the target, and the caller caches the new leader', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.clock.after(180, () => world.elect('n3', 4));
    expect(await world.move('n1', 'n3')).toEqual({ outcome: done('n3', 4), tookMs: 180 });
    expect([world.asked, world.begun()]).toEqual([['n1>n2'], ['n2>n3']]);
    expect(world.node('n1').hints.get(partition)).toEqual(hint('n3', 4));
  });

  test('a target that leads already confirms it at once', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 3), tookMs: 0 });
    expect([world.asked, world.begun()]).toEqual([['n1>n2'], []]);
  });

  test('an outdated hint that names the target is not trusted', async () => {
    const world = new TransferWorld();
    world.elect('n3', 4);
    world.node('n1').replica.knows = hint('n2', 3);
    world.clock.after(90, () => world.elect('n2', 5));
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 5), tookMs: 90 });
    expect([world.asked, world.begun()]).toEqual([['n1>n2', 'n1>n3'], ['n3>n2']]);
  });

  test('the target itself may be asked to take over', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.clock.after(60, () => world.elect('n1', 4));
    expect((await world.move('n1', 'n1')).outcome).toEqual(done('n1', 4));
    expect(world.begun()).toEqual(['n2>n1']);
  });

  test('the leader’s refusal is returned', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    const { outcome } = await world.move('n1', 'n4');
    expect(outcome).toEqual({ type: 'refused', partition, detail: 'n4 holds no replica' });
  });

  test('the leader’s abort is returned', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.node('n2').replica.standing = 'abandoned';
    const { outcome, tookMs } = await world.move('n1', 'n3');
    expect(outcome).toMatchObject({ type: 'not_moved', partition });
    expect(tookMs).toBe(0);
    expect(world.begun()).toEqual(['n2>n3']);
  });

  test('a node that is not the leader returns a hint and does not forward the request', async () => {
    const world = new TransferWorld();
    world.node('n1').replica.knows = hint('n2', 3);
    world.node('n2').replica.knows = hint('n3', 4);
    world.node('n3').replica.knows = hint('n3', 4);
    world.clock.after(50, () => world.elect('n1', 5));
    expect((await world.move('n1', 'n1')).outcome).toEqual(done('n1', 5));
    expect(world.asked).toEqual(['n1>n2', 'n1>n3']);
  });

  test('the same wrong hint is not followed twice', async () => {
    const world = new TransferWorld();
    world.node('n1').replica.knows = hint('n2', 3);
    const { outcome, tookMs } = await world.move('n1', 'n3');
    noLeader(outcome);
    expect(tookMs).toBeGreaterThanOrEqual(limits.leaderWaitMsMax);
    expect(world.asked).toEqual(['n1>n2']);
  });

  test('the leader gets less time than the caller has, so that its response arrives in time', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    let carried: unknown;
    world.fault = (deliver, _to, payload) => {
      carried = payload;
      return deliver();
    };
    const { outcome, tookMs } = await world.move('n1', 'n3', { timeoutMs: 1000 });
    expect(carried).toEqual({ partition, to: 'n3', remainingMs: 1000 - limits.forwardReturnMs });
    expect(outcome).toMatchObject({ type: 'unknown', detail: expect.stringContaining('n3') as string });
    expect(tookMs).toBeLessThanOrEqual(1000);
  });
});

describe('a node that holds no replica', () => {
  test('asks a replica, follows its hint and remembers the leader', async () => {
    const world = new TransferWorld();
    world.elect('n3', 2);
    world.clock.after(40, () => world.elect('n2', 3));
    expect(await world.move('n4', 'n2')).toEqual({ outcome: done('n2', 3), tookMs: 40 });
    expect(world.asked).toEqual(['n4>n1', 'n4>n3']);
    expect((await world.move('n4', 'n2')).outcome).toEqual(done('n2', 3));
    expect(world.asked.slice(2)).toEqual(['n4>n2']);
  });

  test('returns its leader hint to a peer', async () => {
    const world = new TransferWorld();
    const { transfers, hints } = world.node('n4');
    hints.learn(partition, hint('n2', 3));
    const answer = await serve(transfers, 'transfer', { partition, to: 'n3', remainingMs: 100 });
    expect(answer).toEqual({ type: 'not_leader', partition, hint: hint('n2', 3) });
    expect(world.asked).toEqual([]);
  });

  test('tries each replica while there is no leader, and starts nothing', async () => {
    const world = new TransferWorld();
    const { outcome, tookMs } = await world.move('n4', 'n2');
    noLeader(outcome);
    expect(tookMs).toBeGreaterThanOrEqual(limits.leaderWaitMsMax);
    expect(world.begun()).toEqual([]);
  });
});

describe('no leader', () => {
  test('waits for a running election, and notices its end at once', async () => {
    const world = new TransferWorld();
    world.clock.after(333, () => world.elect('n2', 1));
    expect(await world.move('n1', 'n2')).toEqual({ outcome: done('n2', 1), tookMs: 333 });
  });

  test('fails with no_leader after the leader wait, within the deadline, and leaves no timer', async () => {
    const world = new TransferWorld();
    const patient = await world.move('n1', 'n2');
    noLeader(patient.outcome);
    expect(patient.tookMs).toBeGreaterThanOrEqual(limits.leaderWaitMsMax);
    expect(patient.tookMs).toBeLessThanOrEqual(limits.leaderWaitMsMax + limits.leaderRetryDelayMs);
    const hurried = await world.move('n1', 'n2', { timeoutMs: 300 });
    noLeader(hurried.outcome);
    expect(hurried.tookMs).toBeLessThanOrEqual(300 + limits.deadlineSweepMs);
    await world.clock.advance(100);
    expect(world.clock.pendingTimers()).toBe(0);
  });

  test('starts nothing if the deadline has passed', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    noLeader((await world.move('n1', 'n2', { timeoutMs: 0 })).outcome);
    expect(world.begun()).toEqual([]);
  });

  test.each(Object.values(notServingReasons))('asks the next member if the first says: %s', async (reason) => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.node('n4').replica.knows = undefined;
    world.fault = (deliver, to) => (to === 'n1' ? Promise.reject(remoteFailure(reason)) : deliver());
    world.clock.after(100, () => world.elect('n3', 4));
    expect((await world.move('n4', 'n3')).outcome).toEqual(done('n3', 4));
    expect(world.asked.slice(0, 2)).toEqual(['n4>n1', 'n4>n2']);
  });

  test('waits for the next leader if the request could not be sent', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    let refused = 0;
    world.fault = (deliver, to) => {
      if (to !== 'n2') return deliver();
      refused++;
      return Promise.reject(failure(false));
    };
    world.clock.after(411, () => world.elect('n3', 4));
    expect(await world.move('n1', 'n3')).toEqual({ outcome: done('n3', 4), tookMs: 411 });
    expect(refused).toBeGreaterThan(0);
    world.elect('n2', 5);
    noLeader((await world.move('n1', 'n3')).outcome);
  });
});

describe('unknown outcomes', () => {
  test('a connection lost after sending gives unknown at once, without a retry', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.fault = () => Promise.reject(failure(true));
    const { outcome, tookMs } = await world.move('n1', 'n3');
    expect(outcome).toMatchObject({ type: 'unknown', partition });
    expect(tookMs).toBe(0);
    expect(world.asked).toEqual(['n1>n2']);
  });

  test('a missing response gives unknown at the deadline', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.fault = () => never;
    const { outcome, tookMs } = await world.move('n1', 'n3', { timeoutMs: 500 });
    expect(outcome).toMatchObject({ type: 'unknown' });
    expect(tookMs).toBeLessThanOrEqual(500 + limits.deadlineSweepMs);
  });

  test('a refusal that comes after the deadline starts nothing new', async () => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.fault = async () => {
      await new Promise<void>((resolve) => world.clock.after(800, resolve));
      world.elect('n1', 4);
      return { type: 'not_leader', partition, hint: null };
    };
    expect((await world.move('n1', 'n3', { timeoutMs: 500 })).outcome).toMatchObject({ type: 'unknown' });
    await world.clock.advance(2000);
    expect(world.begun()).toEqual([]);
  });
});

test('an unknown partition or node gives not_found without a peer call', async () => {
  const world = new TransferWorld();
  world.elect('n2', 3);
  for (const [to, id] of [
    ['n3', 2],
    ['n3', 999],
    ['n9', 1],
    ['__proto__', 1],
  ] as const) {
    const { outcome, tookMs } = await world.move('n1', to, { id });
    expect(outcome).toMatchObject({ type: 'not_found' });
    expect(tookMs).toBe(0);
  }
  expect(world.asked).toEqual([]);
});

describe('validation of peer messages', () => {
  const nonsense: readonly unknown[] = [
    null,
    'done',
    {},
    { type: 'malformed' },
    { type: 'started', partition },
    { type: 'done', partition, leader: 'n3' },
    { type: 'done', partition, leader: 'n3', term: -1 },
    { type: 'done', partition, leader: 'n2', term: 4 },
    { type: 'done', partition: 2, leader: 'n3', term: 4 },
    { type: 'refused', partition },
    { type: 'not_moved', partition },
    { type: 'no_leader', partition: 2, detail: '' },
    { type: 'unknown', partition, detail: 7 },
    { type: 'not_found' },
    { type: 'not_leader', partition },
    { type: 'not_leader', partition, hint: { nodeId: '../x', term: 1 } },
    { type: 'not_leader', partition, hint: { nodeId: 'n3', term: 1.5 } },
  ];
  test.each(nonsense)('the response %j gives unknown', async (answer) => {
    const world = new TransferWorld();
    world.elect('n2', 3);
    world.fault = () => Promise.resolve(answer);
    const { outcome, tookMs } = await world.move('n1', 'n3');
    expect(outcome).toMatchObject({ type: 'unknown', partition });
    expect(tookMs).toBe(0);
  });

  const good = { partition: 1, to: 'n2', remainingMs: 100 };
  const wrong: readonly unknown[] = [
    undefined,
    null,
    [],
    { ...good, partition: '1' },
    { ...good, partition: -1 },
    { ...good, to: '' },
    { ...good, to: 2 },
    { ...good, remainingMs: -1 },
    { ...good, remainingMs: undefined },
  ];
  test('a malformed request is refused and starts nothing', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    const { transfers } = world.node('n1');
    for (const payload of wrong) expect(await serve(transfers, 'transfer', payload)).toEqual({ type: 'malformed' });
    expect(world.begun()).toEqual([]);
    const strange = await serve(transfers, 'transfer', { ...good, to: 'n9' });
    expect(strange).toMatchObject({ type: 'not_found' });
    world.clock.after(10, () => world.elect('n2', 4));
    const answer = await world.clock.until(serve(transfers, 'transfer', good), 1000);
    expect(answer.outcome).toEqual(done('n2', 4));
  });

  test('a peer’s timeout is capped at the maximum request timeout', async () => {
    const world = new TransferWorld();
    world.elect('n1', 3);
    const answer = serve(world.node('n1').transfers, 'transfer', { ...good, remainingMs: 1e9 });
    const { outcome, tookMs } = await world.clock.until(answer, limits.requestTimeoutMsMax + 1000);
    expect(outcome).toMatchObject({ type: 'unknown' });
    expect(tookMs).toBeLessThanOrEqual(limits.requestTimeoutMsMax + limits.deadlineSweepMs);
  });
});
