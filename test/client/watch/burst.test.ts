/** Many watches that start at once on one store. */
import type { ServerResponse } from 'node:http';
import { performance } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { cursorVersions } from '../../../src/api/watch-cursor.ts';
import { bookmark, watched } from '../support/stub-node.ts';
import { closeAll, storeOf, watchStub } from './watch-stub.ts';

const listingCursor = Buffer.of(cursorVersions.listing, 0, 0).toString('base64url');

afterEach(async () => {
  vi.restoreAllMocks();
  vi.useRealTimers();
  await closeAll();
});

/** A node that starts a watch only when the test says so. Timers are frozen. */
async function slowNode() {
  const pending: { readonly key: string | null; readonly response: ServerResponse }[] = [];
  const node = await watchStub(
    ({ url }) =>
      (response) =>
        pending.push({ key: url.searchParams.get('key'), response }),
  );
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] });
  // With a fraction, 100 ms from now can be 100.0000000000001 ms away, and its timer would be set for 101.
  let nowMs = Math.ceil(performance.now());
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return {
    store: storeOf(node.url),
    pending,
    /** Moves the clock without running the timers of connections in flight. */
    skip: (ms: number): void => void (nowMs += ms),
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
  const count = 60;
  for (let at = 0; at < count; at += 1) {
    const record = (outcome: unknown): number => outcomes.push(outcome);
    node.store.watchCursor({ key: `k${at}` }).then(record, record);
  }
  const startedAtMs = performance.now();
  while (outcomes.length < count) {
    await node.until(() => node.pending.length > 0);
    expect(node.pending.length).toBeLessThan(24);
    const ended = outcomes.length + node.pending.length;
    node.skip(1100);
    node.startAll();
    await node.until(() => outcomes.length >= ended);
  }
  expect(performance.now() - startedAtMs).toBeGreaterThan(5000);
  expect(outcomes).toEqual(Array(count).fill('c0'));
});

test('watches of a stuck key do not delay a watch of another key', async () => {
  const node = await slowNode();
  for (let at = 0; at < 200; at += 1) node.store.watchCursor({ key: 'stuck' }).catch(() => undefined);
  node.store.watchCursor({ key: 'other' }).catch(() => undefined);
  await node.until(() => node.pending.some(({ key }) => key === 'other'));
  expect(node.pending.length).toBeLessThanOrEqual(9);
});

test('a queued watch ends at its timeout or when it is aborted, and otherwise takes over a stalled slot', async () => {
  const node = await slowNode();
  for (let at = 0; at < 17; at += 1) node.store.watchCursor({ key: `k${at}` }).catch(() => undefined);
  const stop = new AbortController();
  const late = node.store.watchCursor({ key: 'late', timeoutMs: 100 }).catch((error: unknown) => error);
  const aborted = node.store.watchCursor({ key: 'aborted', signal: stop.signal }).catch((error: unknown) => error);
  await node.until(() => node.pending.length >= 16);
  stop.abort();
  expect(await aborted).toMatchObject({ code: 'aborted' });
  node.advance(100);
  expect(await late).toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied' });
  expect(node.pending).toHaveLength(16);
  node.advance(400);
  await node.until(() => node.pending.some(({ key }) => key === 'k16'));
});

test('a listing keeps its slot until its first page arrives', async () => {
  const node = await slowNode();
  for (let at = 0; at < 17; at += 1) node.store.mirror(`p${at}/`).catch(() => undefined);
  await node.until(() => node.pending.length >= 16);
  const responses = node.pending.splice(0).map(({ response }) => response);
  for (const response of responses) watched([bookmark(listingCursor)])(response);
  await node.until(() => true);
  expect(node.pending).toHaveLength(0);
  responses[0]?.write(`${JSON.stringify({ event: 'synced', cursor: 'c1' })}\n`);
  await node.until(() => node.pending.length === 1);
});
