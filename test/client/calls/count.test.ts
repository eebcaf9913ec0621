/** Counts through HTTP and the client. The fake node returns keys, as a leader of an earlier version does. */
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { problem } from '../../../src/api/errors.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { defaults } from '../../../src/config/config.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { formatScanCursor } from '../../../src/server/service/scan/cursor.ts';
import { expectJson, expectProblem } from '../../server/http/expect-response.ts';
import { localOrigin } from '../../server/http/fake-node.ts';
import { send } from '../../server/http/http-client.ts';
import { startFront } from '../../server/http/start-front.ts';
import { ok, refusal, startStub } from '../support/stub-node.ts';

const toClose: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of toClose.splice(0).reverse()) await one.close();
});

function closing<Open extends { close(): Promise<void> }>(open: Open): Open {
  toClose.push(open);
  return open;
}

async function nodeWith(keys: readonly string[]): Promise<{ readonly url: string; readonly store: Store }> {
  const { baseUrl: url } = closing(await startFront({ limits: { scanPieceKeysMax: 2 } }));
  for (const key of keys) await send(url, { method: 'PUT', path: `/v1/kv/${key}`, body: 'v' });
  return { url, store: closing(connect(url)) };
}

/** A node whose partitions count one key per step, and whose clock advances 20 ms with each. */
async function slowNode(keysPerPartition: readonly number[]) {
  const front = closing(await startFront());
  const state = { nowMs: 0, url: front.baseUrl };
  front.node.nowMs = () => state.nowMs;
  front.node.partitions = () => keysPerPartition.map((_, at) => (at + 1) as PartitionId);
  front.node.execute = async (request, { deadlineAt }) => {
    if (request.type !== 'range') throw new Error('not a range');
    const { partition, range } = request;
    await nextTurn();
    state.nowMs += 20;
    if (state.nowMs > deadlineAt) return { type: 'no_leader', partition, detail: 'Timed out.' };
    const done = Number(/\d+/.exec(Buffer.from(range.from).toString())?.[0] ?? 0);
    const left = keysPerPartition[partition - 1]! - done;
    const moreAfter = left > 1 ? Buffer.from(`p/${done + 1}`) : undefined;
    const page = { values: [], counted: Math.min(1, left), moreAfter };
    return { type: 'values', origin: localOrigin, page, logTime: 0 };
  };
  return state;
}

const keys = ['a', 'b/', 'b/1', 'b/2', 'b/3', 'b/4/x', 'c'];

describe('GET /v1/count', () => {
  const path = '/v1/count?prefix=p/';

  it.each([
    ['', 7],
    ['prefix=b/', 5],
    ['prefixBase64=Yi8%3D&start=b/2', 3],
    ['after=b/2&end=c', 2],
    ['prefix=b/&after=a', 5],
    ['start=c&end=a&cursor=0', 0],
    ['prefix=none', 0],
  ])('counts the range %j', async (query, count) => {
    const { url } = await nodeWith(keys);
    expect(expectJson(await send(url, { path: `/v1/count?${query}` }), 'count')).toEqual({ count });
  });

  it('refuses what it would otherwise ignore, and a cursor that it never returned', async () => {
    const { url } = await nodeWith(keys);
    const cursorAt = (key: string, from = 'b/'): string =>
      formatScanCursor(
        { from: Buffer.from(from), to: Buffer.from('b0'), reverse: false, keysOnly: true },
        Buffer.from(key),
      );
    const get = (query: string) => send(url, { path: `/v1/count?prefix=b/&${query}` });
    expect(expectJson(await get(`cursor=0.${cursorAt('b/2')}`), 'count')).toEqual({ count: 2 });
    expect(expectJson(await get('cursor='), 'count')).toEqual(expectJson(await get(''), 'count'));
    const cursors = ['x', '-1', '9999', '0.', '0.x', `0.${cursorAt('0')}`, `0.${cursorAt('b/2', 'b')}`];
    for (const query of ['limit=1', 'delimiter=/', 'consistency=stale', ...cursors.map((one) => `cursor=${one}`)]) {
      expectProblem(await get(query), 'invalid_request');
    }
  });

  it('outlasts the default timeout while it makes progress', async () => {
    const { url } = await slowNode([300, 0, 300]);
    expect(expectJson(await send(url, { path }), 'count')).toEqual({ count: 600 });
  });

  it.each(['5000', '5010'])('honours a timeout of %s ms, and says how to count in parts', async (timeoutMs) => {
    const { url } = await slowNode([300, 300]);
    const answer = await send(url, { path, headers: { 'Flotilla-Timeout-Ms': timeoutMs } });
    expect(expectProblem(answer, 'overloaded').detail).toContain('cursor=0');
  });

  it('stops at the default timeout once the client has closed its side', async () => {
    const node = await slowNode([3000]);
    const socket = createConnection(Number(new URL(node.url).port), '127.0.0.1');
    socket.end(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    expect(await text(socket)).toMatch(/^HTTP\/1.1 429 /);
    expect(node.nowMs).toBeLessThan(3000 * 20);
  });
});

describe('store.count', () => {
  it('takes a prefix or the range options of a scan, also in a namespace', async () => {
    const { store } = await nodeWith(keys);
    expect(await Promise.all([store.count(), store.count('b/'), store.count('b/', { start: 'b/3' })])).toEqual([
      7, 5, 2,
    ]);
    expect(await store.count({ after: 'b/1', end: 'c' })).toBe(3);
    expect(await store.count({ after: 'b/1', reverse: true })).toBe(2);
    const inner = store.namespace('b/');
    expect(await Promise.all([inner.count(), inner.count('4/'), inner.count({ after: '2' })])).toEqual([4, 1, 2]);
  });

  it('continues after a key of the greatest length', async () => {
    const longest = 'k'.repeat(defaults.limits.keyBytesMax);
    const { store } = await nodeWith([longest, 'l']);
    expect(await store.count({ after: longest })).toBe(1);
  });

  it("takes the greatest length from the error's field", async () => {
    const body = JSON.stringify(problem({ code: 'invalid_key', requestId: 'r1', detail: 'Reworded.', keyBytesMax: 3 }));
    const stub = closing(
      await startStub(({ url }) =>
        url.searchParams.get('start') === 'kkl' ? ok({ count: 1 }) : { ...refusal('invalid_key'), body },
      ),
    );
    expect(await closing(connect(stub.url)).count({ after: 'kkk' })).toBe(1);
  });

  it('completes a count that takes many timeouts', async () => {
    const node = await slowNode([300, 0, 1, 300, ...Array<number>(40).fill(2)]);
    expect(await closing(connect(node.url)).count('p/')).toBe(681);
    expect(node.nowMs).toBeGreaterThan(2 * 5000);
  });

  it('retries a part without counting it twice', async () => {
    const responses = [ok({ count: 5, cursor: '1' }), refusal('no_leader'), ok({ count: 2 })];
    const stub = closing(await startStub(({ url }) => (url.pathname === '/v1/count' ? responses.shift() : undefined)));
    expect(await closing(connect(stub.url)).count('p/')).toBe(7);
    const counts = stub.requests.filter(({ url }) => url.pathname === '/v1/count');
    expect(counts.map(({ url }) => url.searchParams.get('cursor'))).toEqual(['0', '1', '1']);
  });

  it.each([{ limit: 1 }, { delimiter: '/' }])('refuses %j', async (options) => {
    const { store } = await nodeWith([]);
    await expect(store.count(options as never)).rejects.toThrow(/is not supported/);
  });
});
