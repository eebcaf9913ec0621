/** The leaders that an observer sees while it changes between a mirror of its own and a shared copy that lags. */
import { expect, it, onTestFinished } from 'vitest';
import type { LockFollower, SharedQueue } from '../../../src/client/leases/idle-locks.ts';
import { Observation } from '../../../src/client/leases/observation.ts';
import type { Mirror } from '../../../src/client/watch/mirror.ts';

/** A copy that shows the leader with this token, or none. By default it is recent. */
function copyWith(token: number | undefined, asOfMs = Infinity): SharedQueue {
  const contenders = new Map(token === undefined ? [] : [['lease', { token, lease: 'lease', value: '' }]]);
  return { contenders, releasedAtMs: [-Infinity, -Infinity], asOfMs, isConfirmed: true };
}

/** A mirror always shows `election.leader`. */
function observe(election: { leader: number | undefined; copy: SharedQueue }) {
  const mirror = {
    on: () => mirror,
    finished: new Promise(() => undefined),
    values: () => (election.leader === undefined ? [] : [{ revision: election.leader, keyText: '', text: () => '' }]),
    close: async () => undefined,
  };
  const follower: LockFollower = {
    prefix: Buffer.from('locks/{e}/'),
    queue: () => election.copy,
    onChange: undefined,
    leave: () => undefined,
  };
  const controller = new AbortController();
  onTestFinished(() => controller.abort());
  const observation = new Observation({
    follower,
    mirror: async () => mirror as unknown as Mirror,
    signal: controller.signal,
    timeoutMs: undefined,
  });
  return { election, nextToken: async () => (await observation.next())?.token };
}

const beforeStartMs = -Infinity;

it('does not begin with a copy from before the observation', async () => {
  const { nextToken } = observe({ leader: 5, copy: copyWith(3, beforeStartMs) });
  expect(await nextToken()).toBe(5);
});

it('keeps its mirror while the copy shows another leader', async () => {
  const { election, nextToken } = observe({ leader: 5, copy: copyWith(undefined, beforeStartMs) });
  expect(await nextToken()).toBe(5);
  election.leader = 7;
  expect(await nextToken()).toBe(7);
});

it('keeps its mirror while neither shows a leader, if the copy is from before the observation', async () => {
  const { election, nextToken } = observe({ leader: undefined, copy: copyWith(undefined, beforeStartMs) });
  expect(await nextToken()).toBeUndefined();
  election.copy = copyWith(3, beforeStartMs);
  election.leader = 5;
  expect(await nextToken()).toBe(5);
});

it.each([3, 5])('does not take the earlier leader %i from a copy that has taken over', async (earlier) => {
  const { election, nextToken } = observe({ leader: 5, copy: 'ask' });
  expect(await nextToken()).toBe(5);
  // The copy has not seen the leaders 3 and 5 yet, and so agrees that there is none.
  election.copy = copyWith(undefined);
  election.leader = undefined;
  expect(await nextToken()).toBeUndefined();
  election.copy = copyWith(earlier);
  election.leader = 7;
  expect(await nextToken()).toBe(7);
});
