/** Many watches that start at once on one store. */
import type { ServerResponse } from 'node:http';
import { performance } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { bookmark, watched } from './stub-node.ts';
import { closeAll, storeOf, watchStub } from './watch-stub.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  vi.useRealTimers();
  await closeAll();
});

/** A node that starts a watch only when the test says so. Timers stand still. */
async function slowNode() {
  const pending: { readonly key: string | null; readonly response: ServerResponse }[] = [];
  const node = await watchStub(
    ({ url }) =>
      (response) =>
        pending.push({ key: url.searchParams.get('key'), response }),
  );
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  let nowMs = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return {
    store: storeOf(node.url),
    pending,
    advance(ms: number): void {
      nowMs += ms;
      vi.advanceTimersByTime(ms);
    },
    async until(condition: () => boolean): Promise<void> {
      while (!condition()) await setImmediate();
      for (let turn = 0; turn < 20; turn += 1) await setImmediate();
    },
    startAll(): void {
      for (const { response } of pending.splice(0)) watched([bookmark('c0')])(response);
    },
  };
}

test('a burst starts a few at a time, and outlasts the default timeout while it makes progress', async () => {
  const node = await slowNode();
  const outcomes: unknown[] = [];
  const count = 32 * 23;
  for (let at = 0; at < count; at += 1) {
    const record = (outcome: unknown): number => outcomes.push(outcome);
    node.store.watchCursor({ key: `k${at}` }).then(record, record);
  }
  while (outcomes.length < count) {
    await node.until(() => node.pending.length >= 32);
    expect(node.pending).toHaveLength(32);
    const before = outcomes.length;
    node.advance(240);
    node.startAll();
    await node.until(() => outcomes.length >= before + 32);
  }
  expect(outcomes).toEqual(Array(count).fill('c0'));
});

test('watches of a stuck key delay a watch of another key only briefly', async () => {
  const node = await slowNode();
  for (let at = 0; at < 200; at += 1) node.store.watchCursor({ key: 'stuck' }).catch(() => undefined);
  node.store.watchCursor({ key: 'other' }).catch(() => undefined);
  await node.until(() => node.pending.length >= 32);
  node.advance(250);
  await node.until(() => node.pending.length >= 64);
  expect(node.pending.map(({ key }) => key)).toContain('other');
});

test('a queued watch ends at its own timeout, and when it is aborted', async () => {
  const node = await slowNode();
  for (let at = 0; at < 32; at += 1) node.store.watchCursor({ key: `k${at}` }).catch(() => undefined);
  const stop = new AbortController();
  const late = node.store.watchCursor({ key: 'late', timeoutMs: 100 }).catch((error: unknown) => error);
  const aborted = node.store.watchCursor({ key: 'aborted', signal: stop.signal }).catch((error: unknown) => error);
  await node.until(() => node.pending.length >= 32);
  stop.abort();
  expect(await aborted).toMatchObject({ code: 'aborted' });
  node.advance(100);
  expect(await late).toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied' });
  expect(node.pending).toHaveLength(32);
});
