/** The memory that requests hold is bounded for the whole node. */
import { expect, it, onTestFinished } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { RawConnection } from './http-client.ts';
import { get, put, startServer } from './json-requests.ts';
import { onePartition } from './fake-node.ts';

const size = 256 * 1024;
const large = 'x'.repeat(size - 1000);
/** Makes a budget of 4 MiB. */
const limits = {
  valueBytesMax: size,
  jsonBytesMax: size,
  batchReadBytesMax: size,
  scanPageBytesMax: size,
  scanBytesMax: size,
};
type Server = Awaited<ReturnType<typeof startServer>>;

/** Delays the next `count` requests to the store until the returned function is called. */
function hold({ node }: Server, count: number): () => void {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  for (let i = 0; i < count; i += 1) node.answerNext((_, store) => released.then(store));
  return release;
}

/** Fills the budget with responses that cannot be sent, because they are pipelined after a request that hangs. */
async function startFull(fastPath = true) {
  const server = await startServer({ ...limits, fastPath });
  await server.batch([put('large', large), put('small')]);
  const release = hold(server, 1);
  const connection = await RawConnection.open(server.baseUrl);
  onTestFinished(() => connection.destroy());
  const pipeline = (path: string, count: number) =>
    connection.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(count));
  pipeline('/v1/kv/large', 30);
  await expect.poll(() => server.node.seen.length).toBe(31);
  return { ...server, connection, release, pipeline };
}

it.each([true, false])('a full budget refuses large requests and serves small ones (fast path %s)', async (fast) => {
  const { request, post, batch } = await startFull(fast);
  for (const answer of [
    await post('/v1/batch', { ops: [get('large')] }),
    await post('/v1/batch', { ops: [put('new', large)] }),
    await post('/v1/txn', { then: [put('new', large)] }),
    await post('/set', { key: 'new', value: large }),
    await request({ path: '/v1/kv/large' }),
    await request({ path: '/get?key=large' }),
    await request({ path: '/v1/kv?prefix=large' }),
  ]) {
    expect(answer.status).toBe(429);
    expect(expectProblem(answer, 'overloaded').detail).toContain(`${16 * size} bytes`);
    expect(answer.headers['retry-after']).toBe('1');
  }
  const stream = await request({ path: '/v1/kv?prefix=large', headers: { Accept: 'application/x-ndjson' } });
  expect(JSON.parse(stream.body.toString())).toMatchObject({ end: false, error: { code: 'overloaded' } });
  expect(await batch([get('small'), get('new')])).toMatchObject([{ status: 200 }, { status: 404 }]);
  for (const path of ['/v1/kv/small', '/v1/kv?prefix=small', '/v1/cluster', '/readyz']) {
    expect((await request({ path })).status).toBe(200);
  }
});

it('a batch that has written is not refused as a whole', async () => {
  const { batch } = await startFull();
  expect((await batch([put('new'), get('large')])).map(({ status }) => status)).toEqual([201, 429]);
});

it('responses of unknown size overdraw the budget, and further ones are refused', async () => {
  const { pipeline, post, request } = await startFull();
  pipeline('/openapi.json', 20);
  await expect.poll(async () => (await post('/v1/txn', { then: [get('large')] })).status).toBe(429);
  expect((await request({ path: '/metrics' })).status).toBe(200);
});

it.each(['reads', 'disconnects'])('memory is released when the client %s', async (action) => {
  const { request, batch, connection, release } = await startFull();
  const status = async (path = '/v1/kv/large') => (await request({ path })).status;
  expect(await status()).toBe(429);
  if (action === 'disconnects') connection.socket.resetAndDestroy();
  else release();
  await expect.poll(() => status('/v1/kv')).toBe(200);
  for (let i = 0; i < 25; i += 1) {
    expect(await status()).toBe(200);
    expect((await batch([get('large')]))[0]?.status).toBe(200);
  }
});

it('batches share the limit on parallel reads, and a stalled batch does not stop the others', async () => {
  const server = await startServer({ batchReadsAtOnce: 10 });
  const ops = Array.from({ length: 50 }, () => get('k'));
  const release = hold(server, 12);
  const stalled = [server.batch(ops), server.batch(ops)];
  await expect.poll(() => server.node.seen.length).toBe(12);
  expect(await server.batch(ops)).toHaveLength(50);
  expect(server.node.seen).toHaveLength(62);
  release();
  await Promise.all(stalled);
});

it('queued reads do not each wait for a partition that has no leader', async () => {
  const { batch, node } = await startServer({ batchReadsAtOnce: 1 });
  node.placement = (key) => (key.toString() === 'down' ? 1 : 2);
  node.answerNext(() => ({ type: 'no_leader', partition: onePartition, detail: 'injected' }));
  expect((await batch([get('down'), get('down'), get('up')])).map(({ status }) => status)).toEqual([503, 503, 404]);
});
