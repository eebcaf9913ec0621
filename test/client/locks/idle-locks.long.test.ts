/** A store that waits for many locks, or observes many elections, shares one watch among them. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { LockHolder } from '../../../src/client/connect.ts';
import { leaseLimits } from '../../../src/client/leases/limits.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { ended, refusal } from '../support/stub-node.ts';
import { closeAll } from '../watch/watch-stub.ts';
import { startLockStub } from './lock-stub.ts';

const { lockWaitMs, openRequestsMax } = leaseLimits;
beforeEach(useFakeTimersInSteps);
afterEach(closeAll);

const namesOf = (prefix: string, length: number): string[] => Array.from({ length }, (_, n) => `${prefix}${n}`);
const pass = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const lockRequests = 'POST /v1/locks/';

/** Fails after 20 s on the fake clock. */
async function until(isTrue: () => boolean): Promise<void> {
  for (const endMs = performance.now() + 20_000; !isTrue(); await pass(10)) {
    if (performance.now() > endMs) throw new Error(`never true: ${isTrue.toString()}`);
  }
}

/** Waits for locks that are held, until every waiter has joined its queue. */
async function standby(names: readonly string[], refuseWatch?: Parameters<typeof startLockStub>[0]) {
  const node = await startLockStub(refuseWatch);
  const stop = new AbortController();
  for (const name of names) node.hold(name);
  const locks = names.map((name) => node.store.lock(name, { signal: stop.signal }));
  const outcomes = Promise.allSettled(locks);
  await until(() => node.keyCount() === 2 * names.length);
  return { ...node, locks, stop, outcomes, untilParked: () => until(() => node.openRequests() === 0) };
}

describe('idle waiters', () => {
  it('send nothing and keep only a watch, until their lock is free or they end', async () => {
    const node = await standby(namesOf('shard-', 3 * openRequestsMax));
    expect(node.openRequests()).toBeLessThanOrEqual(2 * openRequestsMax);
    await node.untilParked();
    const before = node.count('');
    await pass(2 * lockWaitMs);
    expect([node.count('') - before, node.watched()]).toEqual([0, ['locks/{shard-']]);
    node.release('shard-7');
    await node.locks[7];
    expect([node.count('') - before, node.lastBody()]).toMatchObject([1, { wait: 0 }]);
    node.stop.abort();
    await node.outcomes;
    await until(() => node.watched().length === 0);
  });

  it('keep a request open for a lock that changes hands often, and join again if their key is deleted', async () => {
    const node = await startLockStub();
    const names = namesOf('', 8);
    for (const name of names) for (const lease of ['a', 'b', 'c']) node.hold(name, lease);
    for (const name of names) node.store.lock(name).catch(() => undefined);
    await until(() => node.watched().length === 1 && node.openRequests() === 0);
    const own = node.keysOf('1').at(-1) as string;
    node.remove(own);
    await until(() => node.keysOf('1').includes(own));
    await until(() => node.openRequests() === 0);
    node.release('0', 'a');
    node.release('0', 'b');
    await until(() => node.openRequests() === 1);
  });

  it('divide their locks among the prefixes that the token may read', async () => {
    const names = [...namesOf('a/', 8), ...namesOf('b/', 8), 'c'];
    const node = await standby(names, (prefix) => (/^locks\/\{[ab]\//.test(prefix) ? undefined : refusal('forbidden')));
    await until(() => node.watched().length === 2 && node.openRequests() === 1);
    expect(node.watched()).toEqual(['locks/{a/', 'locks/{b/']);
    for (const name of names) node.release(name);
    await Promise.all(node.locks);
  });

  it('wait in requests if the watch fails for good', async () => {
    const node = await standby(namesOf('', 8), () => refusal('invalid_request'));
    await until(() => node.count('GET /v1/watch') > 0 && node.openRequests() === 8);
    node.release('3');
    await node.locks[3];
    expect(node.count('GET /v1/watch')).toBe(1);
  });

  it('get a lock that was released while their watch had to start again', async () => {
    const node = await standby(namesOf('', 8));
    await until(() => node.watched().length === 1 && node.openRequests() === 0);
    node.state.isSilent = true;
    node.release('3');
    node.breakWatches(ended('cursor_expired'));
    await node.locks[3];
    await until(() => node.count('GET /v1/watch') === 2);
  });

  it.each(['falls silent', 'never starts'])('get their lock in time if the watch %s, and only read', async (fault) => {
    const node = await standby(namesOf('', 8), () => (fault === 'never starts' ? 'never' : undefined));
    await until(() => node.count('GET /v1/watch') === 1 && node.openRequests() === 0);
    await pass(100);
    const [before, releasedAtMs] = [node.count(lockRequests), performance.now()];
    node.state.isSilent = true;
    node.release('3');
    await node.locks[3];
    // A request that waits on a frozen node is given up after this time.
    expect(performance.now() - releasedAtMs).toBeLessThan(lockWaitMs + 2000);
    node.release('4');
    await node.locks[4];
    expect(node.count(lockRequests) - before).toBe(2);
  });
});

describe('observers', () => {
  async function observing(names: readonly string[]) {
    const node = await startLockStub();
    const stop = new AbortController();
    const seen = new Map<string, (LockHolder['lease'] | undefined)[]>();
    const observe = async (name: string): Promise<void> => {
      seen.set(name, []);
      for await (const leader of node.store.election(name).observe({ signal: stop.signal }))
        seen.get(name)?.push(leader?.lease);
    };
    const start = (name: string): void => void observe(name).catch(() => undefined);
    names.forEach(start);
    await until(() => [...seen.values()].every(({ length }) => length === 1) && node.watched().length === 1);
    return { ...node, stop, start, seen };
  }

  it('share a watch, and see each leader', async () => {
    const node = await observing(namesOf('vote-', 50));
    const before = node.count('');
    const steps = [() => node.hold('vote-9', 'a'), () => node.release('vote-9', 'a'), () => node.hold('vote-9', 'b')];
    for (const [done, step] of steps.entries()) {
      step();
      await until(() => node.seen.get('vote-9')?.length === done + 2);
    }
    expect([node.seen.get('vote-9'), node.count('') - before]).toEqual([[undefined, 'a', undefined, 'b'], 0]);
    node.stop.abort();
    await until(() => node.watched().length === 0);
  });

  it('do not begin with a leader that only the lagging shared watch still shows', async () => {
    const node = await observing(namesOf('vote-', 8));
    node.hold('vote-late', 'a');
    await pass(100);
    node.state.isSilent = true;
    node.release('vote-late', 'a');
    node.start('vote-late');
    await until(() => node.seen.get('vote-late')?.length === 1);
    await pass(100);
    expect(node.seen.get('vote-late')).toEqual([undefined]);
  });

  it('close the watch when they are aborted while their consumers are busy', async () => {
    const node = await startLockStub();
    const stop = new AbortController();
    const observers = namesOf('', 8).map((name) => node.store.election(name).observe({ signal: stop.signal }));
    await Promise.all(observers.map((leaders) => leaders[Symbol.asyncIterator]().next()));
    stop.abort();
    await until(() => node.watched().length === 0);
  });
});
