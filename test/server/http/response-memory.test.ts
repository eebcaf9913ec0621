/** A response counts against the memory budget at its size in JSON, where a zero byte takes six. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { jsonBuffer, jsonBytesOf, jsonChunks } from '../../../src/server/http/json-chunks.ts';
import { Diagnosis } from '../../../src/server/service/diagnosis/diagnosis.ts';
import { bytesToEncode } from '../../../src/server/service/memory-budget.ts';
import { expectProblem } from './expect-response.ts';
import { RawConnection } from './http-client.ts';
import { get, put, resultsOf, startServer } from './json-requests.ts';

const size = 256 * 1024;
const zeros = Buffer.alloc(size / 2);
/** Makes a budget of 4 MiB. */
const limits = {
  valueBytesMax: size,
  jsonBytesMax: size,
  batchReadBytesMax: size,
  scanPageBytesMax: size,
  scanBytesMax: size,
};

async function start(fastPath = true) {
  const server = await startServer({ ...limits, fastPath });
  await server.request({ method: 'PUT', path: '/v1/kv/zeros', body: zeros });
  await server.request({ method: 'PUT', path: '/v1/kv/filler', body: Buffer.alloc(size) });
  /** Leaves 448 KiB, with responses that are pipelined after a request that hangs. */
  const fill = async (): Promise<void> => {
    const seen = server.node.seen.length;
    const released = new Promise<void>((resolve) => onTestFinished(() => resolve()));
    server.node.answerNext((_, store) => released.then(store));
    const connection = await RawConnection.open(server.baseUrl);
    onTestFinished(() => connection.destroy());
    connection.write('GET /v1/kv/filler HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(20));
    await expect.poll(() => server.node.seen.length).toBe(seen + 20);
  };
  return { ...server, fill };
}

/** Returns a function that counts the searches. */
function reportChanges(count: number, ready = Promise.resolve()): () => number {
  const change = {
    atMs: 0,
    mayBeEarlier: false,
    type: 'put',
    key: Buffer.from('k'),
    revision: 1,
    partition: 1,
  } as const;
  const put = { ...change, size: zeros.length, value: zeros, contentType: '', tokenId: undefined, caller: undefined };
  const report = { changes: Array.from({ length: count }, () => put), more: false, horizons: [], missing: [] };
  const spy = vi.spyOn(Diagnosis.prototype, 'changes').mockImplementation(() => ready.then(() => report));
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.length;
}

it.each([true, false])('a read is refused if only its raw values would fit (fast path %s)', async (fastPath) => {
  const { fill, request, post } = await start(fastPath);
  reportChanges(1);
  await fill();
  expect((await request({ path: '/v1/kv/zeros' })).status).toBe(200);
  const stream = await request({ path: '/v1/kv?prefix=zeros', headers: { Accept: 'application/x-ndjson' } });
  const keyBase64 = zeros.toString('base64', 0, 1000);
  const batches = [{ ops: Array.from({ length: 100 }, () => ({ op: 'get', keyBase64 })) }];
  expect({
    changes: (await request({ path: '/v1/cluster/changes?key=k' })).status,
    txn: (await post('/v1/txn', { then: [get('zeros')] })).status,
    batches: (await post('/v1/batches', { batches })).status,
    stream: stream.body.toString().includes('"code":"overloaded"'),
  }).toEqual({ changes: 429, txn: 429, batches: 429, stream: true });
  expectProblem(await post('/v1/txn', { then: [get('zeros')] }), 'overloaded');
});

it.each([true, false])('a write whose response does not fit gets it in chunks (fast path %s)', async (fastPath) => {
  const { fill, post } = await start(fastPath);
  await fill();
  const txn = await post('/v1/txn', { then: [put('new'), get('zeros')] });
  expect(resultsOf(txn)[1]?.value === zeros.toString()).toBe(true);
  const set = await post('/set', { key: 'copy', valueBase64: zeros.toString('base64') });
  for (const { status, headers } of [txn, set]) {
    expect([status, headers['content-type'], headers['transfer-encoding']]).toEqual([
      200,
      'application/json',
      'chunked',
    ]);
  }
});

it('a response that is larger than the whole budget succeeds alone', async () => {
  const { request } = await start();
  reportChanges(8);
  const { status, body } = await request({ path: '/v1/cluster/changes?key=k' });
  expect(status).toBe(200);
  expect(body.length).toBeGreaterThan(16 * size);
});

it('the chunks of a body form its JSON, whose size is known beforehand', () => {
  const text = `a${'😀\0"\\\né'.repeat(20_000)}`;
  const body = { list: [{ text, absent: undefined }, 1.5, null, undefined, [], {}], at: new Date(0), '"': true };
  const chunks = [...jsonChunks(body)];
  expect(jsonBuffer(body).toString() === `${JSON.stringify(body)}\n`).toBe(true);
  expect(Math.max(...chunks.map((chunk) => chunk.length))).toBeLessThan(128 * 1024);
  expect(jsonBytesOf(body).rendered / Buffer.byteLength(JSON.stringify(body))).toBeCloseTo(1, 2);
});

it('quotes and backslashes count twice', () => {
  expect(bytesToEncode(Buffer.from('"\\'))).toBe(2 + 4);
});

it('responses that are ready in the same turn do not all get the same free memory', async () => {
  const { baseUrl, node, request } = await start();
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const searches = reportChanges(1, released);
  // The first request hangs, so that the responses after it stay unsent.
  const ended = new Promise<void>((resolve) => onTestFinished(() => resolve()));
  node.answerNext((_, store) => ended.then(store));
  const connection = await RawConnection.open(baseUrl);
  onTestFinished(() => connection.destroy());
  const head = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
  connection.write(head('/v1/kv/hangs') + head('/v1/cluster/changes?key=k').repeat(20));
  await expect.poll(searches).toBe(20);
  release();
  // An overdrawn budget would refuse it.
  expect((await request({ path: '/v1/cluster' })).status).toBe(200);
});
