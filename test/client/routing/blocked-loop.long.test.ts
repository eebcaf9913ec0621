/** An application may block its event loop while a store connects, as when it compiles a page or loads a model. */
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { bookmark, redirectRule, refusal, startStub, watched, written } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

/** As after a real block, every overdue timer runs before any input is read, and sees the time at the block's end. */
function block(ms: number): void {
  const now = vi.spyOn(performance, 'now');
  const stepped = now.getMockImplementation()!;
  const endMs = performance.now() + ms;
  now.mockImplementation(() => endMs);
  vi.advanceTimersByTime(ms);
  now.mockImplementation(stepped);
}

/** Three nodes. The last leads, and the others redirect to it. */
async function startNodes(): Promise<string[]> {
  const nodeWith = (leader?: string, redirects = redirectRule()) =>
    startStub(({ url, headers }) => {
      if (url.pathname === '/v1/watch') return watched([bookmark('c0')]);
      if (!url.pathname.startsWith('/v1/kv/')) return refusal('route_not_found');
      if (leader === undefined || !redirects(headers)) return written;
      return refusal('not_leader', { Location: leader + url.pathname });
    });
  const leader = await nodeWith();
  const nodes = [await nodeWith(leader.url), await nodeWith(leader.url), leader];
  toClose.push(...nodes);
  return nodes.map(({ url }) => url);
}

it.each([1, 2, 3, 4, 6, 9])('first calls succeed if the loop is blocked for 6 s after %i turns', async (turns) => {
  const urls = await startNodes();
  useFakeTimersInSteps();
  // Most calls of a burst wait in the client's queues.
  const burst = (store: ReturnType<typeof storeOf>) => Array.from({ length: 80 }, (_, n) => store.set(`k${n}`, 'v'));
  const calls = [
    storeOf(urls).set('k', 'v'),
    storeOf(urls[0]!.replace('127.0.0.1', 'localhost')).set('k', 'v'),
    storeOf(urls).watchCursor(),
    ...burst(storeOf(urls)),
    ...burst(storeOf(urls, { autoBatch: false })),
  ];
  const outcomes = Promise.all(calls.map((call: Promise<unknown>) => call.then(() => 'ok', String)));
  for (let turn = 0; turn < turns; turn += 1) await setImmediate();
  block(6000);
  expect(new Set(await outcomes)).toEqual(new Set(['ok']));
});

it('a timeout that the application has set is not extended', async () => {
  const urls = await startNodes();
  useFakeTimersInSteps();
  const write = storeOf(urls, { timeoutMs: 5000 }).set('k', 'v');
  await setImmediate();
  block(6000);
  await expect(write).rejects.toMatchObject({ outcome: 'not_applied' });
});
