/** A prefix delete that takes longer than one request timeout completes in one call. */
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { expectJson, expectProblem } from '../../server/http/expect-response.ts';
import { send } from '../../server/http/http-client.ts';
import { localOrigin, onePartition } from '../../server/http/fake-node.ts';
import { startFront } from '../../server/http/start-front.ts';
import { ok, refusal, startStub, type StubResponse } from '../support/stub-node.ts';

const toClose: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of toClose.splice(0).reverse()) await one.close();
});

function storeAt(url: string): Store {
  const store = connect(url);
  toClose.push(store);
  return store;
}

/** A node whose partitions return one key per page, and whose clock advances 20 ms with every read and write. */
async function slowNode(keysPerPartition: readonly number[]) {
  const front = await startFront();
  toClose.push(front);
  const left = [...keysPerPartition];
  const state = { nowMs: 0, inFlight: 0, inFlightMax: 0, failAt: -1, url: front.baseUrl, left };
  const record = { value: Buffer.alloc(0), contentType: '', revision: 1, generation: 1, expiresAt: 0 };
  front.node.nowMs = () => state.nowMs;
  front.node.partitions = () => left.map((_, at) => (at + 1) as PartitionId);
  front.node.execute = async (request, { deadlineAt }) => {
    state.inFlightMax = Math.max(state.inFlightMax, ++state.inFlight);
    await nextTurn();
    state.inFlight -= 1;
    state.nowMs += 20;
    if (state.nowMs > deadlineAt || state.nowMs === state.failAt) {
      return { type: 'unknown', partition: onePartition, detail: 'Timed out.' };
    }
    if (request.type === 'range') {
      const [key, count = 0] = [Buffer.from(`p/${request.partition - 1}`), left[request.partition - 1]];
      const page = { values: count > 0 ? [{ key, record }] : [], moreAfter: count > 1 ? key : undefined };
      return { type: 'values', origin: localOrigin, page, logTime: 0 };
    }
    if (request.type !== 'write' || decodeCommand(request.body).command.type !== 'batch') throw new Error('no batch');
    const at = Number(
      Buffer.from('key' in request ? request.key : '')
        .toString()
        .slice(2),
    );
    left[at] = (left[at] ?? 0) - 1;
    const result = { type: 'batch', results: [{ type: 'deleted', revision: 2, generation: 1 }] } as const;
    return { type: 'done', origin: localOrigin, result, logTime: 0, replayed: false };
  };
  return state;
}

describe('DELETE /v1/kv', () => {
  const request = { method: 'DELETE', path: '/v1/kv?prefix=p/&confirm=p/' };

  it('outlasts the default timeout while it makes progress', async () => {
    const { url } = await slowNode([300, 300]);
    expect(expectJson(await send(url, request), 'prefixDelete')).toEqual({ deleted: 600 });
  });

  it('stops at the default timeout once the client has closed its side', async () => {
    const { url, left } = await slowNode([3000]);
    const socket = createConnection(Number(new URL(url).port), '127.0.0.1');
    socket.end(`DELETE ${request.path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    expect(await text(socket)).toMatch(/^HTTP\/1.1 504 /);
    expect(left[0]).toBeGreaterThan(0);
  });

  it('honours an explicit timeout', async () => {
    const { url } = await slowNode([300, 300]);
    expectProblem(await send(url, { ...request, headers: { 'Flotilla-Timeout-Ms': '5000' } }), 'outcome_unknown');
  });

  it.each([
    [40, 0],
    [400, 9],
  ])('calls its count a minimum if a delete times out at %d ms', async (failAt, deleted) => {
    const node = await slowNode([100]);
    node.failAt = failAt;
    const body = expectProblem(await send(node.url, request), 'outcome_unknown');
    expect(body.deleted).toBe(deleted);
    expect(body.detail).toContain(`At least ${deleted} keys were removed`);
  });

  it('works on a bounded number of partitions at a time', async () => {
    const node = await slowNode(Array<number>(100).fill(1));
    await send(node.url, request);
    expect(node.inFlightMax).toBe(32);
  });

  it('returns a cursor on request, and refuses one that it never returned', async () => {
    const { url } = await slowNode([0, 300]);
    const page = (cursor: string) => send(url, { ...request, path: `${request.path}&cursor=${cursor}` });
    expect(expectJson(await page('0'), 'prefixDelete').cursor).toMatch(/^1\./);
    expectJson(await page('1'), 'prefixDelete');
    for (const cursor of ['2', '-1', 'x', '1.x']) expectProblem(await page(cursor), 'invalid_request');
    expect(expectJson(await page(''), 'prefixDelete').cursor).toBeUndefined();
  });
});

describe('store.deletePrefix', () => {
  it.each([
    ['full partitions', [300, 0, 300]],
    ['many empty partitions', [...Array<number>(1000).fill(0), 600]],
  ])('completes and counts exactly with %s', async (_what, keys) => {
    const node = await slowNode(keys);
    expect(await storeAt(node.url).deletePrefix('p/')).toEqual({ deleted: 600 });
    expect(new Set(node.left)).toEqual(new Set([0]));
  });

  it.each([
    ['its first delete', 40, { deleted: 100, atLeast: true }],
    ['a later delete', 400, { deleted: 100, atLeast: true }],
    ['a listing', 420, { deleted: 100 }],
  ])('continues after %s has timed out, and says whether the count is a minimum', async (_what, failAt, result) => {
    const node = await slowNode([100]);
    node.failAt = failAt;
    expect(await storeAt(node.url).deletePrefix('p/')).toEqual(result);
  });

  it('does not call a count exact if a node has paused without saying that it is', async () => {
    const answers = [ok({ deleted: 5, cursor: '1' }), ok({ deleted: 7 })];
    const stub = await startStub(({ method }) => (method === 'DELETE' ? answers.shift() : refusal('not_found')));
    toClose.push(stub);
    expect(await storeAt(stub.url).deletePrefix('p/')).toEqual({ deleted: 12, atLeast: true });
  });

  const timedOut = refusal('outcome_unknown');

  it.each<[string, (StubResponse | undefined)[], string]>([
    ['a refusal', [refusal('cross_site_refused')], 'not_applied'],
    ['a refusal after progress', [ok({ deleted: 5, cursor: '0' }), refusal('cross_site_refused')], 'unknown'],
    ['a refusal after a timeout', [timedOut, refusal('cross_site_refused')], 'unknown'],
    ['a lost response', [undefined, ok({ deleted: 0 })], 'unknown'],
    ['a timeout in a proxy', [{ status: 504 }, ok({ deleted: 0 })], 'unknown'],
    ['a response that a proxy has lost', [{ status: 502 }, ok({ deleted: 0 })], 'unknown'],
  ])('reports the outcome of %s', async (_what, answers, outcome) => {
    const stub = await startStub(({ method }) => (method === 'DELETE' ? answers.shift() : refusal('not_found')));
    toClose.push(stub);
    await expect(storeAt(stub.url).deletePrefix('p/')).rejects.toMatchObject({ outcome });
  });

  it('gives up without progress, and refuses an empty prefix', async () => {
    const stub = await startStub(() => timedOut);
    toClose.push(stub);
    const store = storeAt(stub.url);
    await expect(store.deletePrefix('p/', { timeoutMs: 200 })).rejects.toMatchObject({ name: 'FlotillaError' });
    await expect(store.deletePrefix('')).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});
