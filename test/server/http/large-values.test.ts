/** Many large values at once are refused early, and do not hold up other requests. */
import { expect, it, onTestFinished } from 'vitest';
import { congested } from '../../../src/cluster/routing/leader-search.ts';
import { expectProblem } from './expect-response.ts';
import { RawConnection } from './http-client.ts';
import { get, put, startServer } from './json-requests.ts';
import { onePartition, otherOrigin } from './fake-node.ts';

const size = 256 * 1024;
const large = 'x'.repeat(size);
/** Makes a budget of 4 MiB, which holds 21 large uploads. */
const limits = {
  valueBytesMax: size,
  jsonBytesMax: size,
  batchReadBytesMax: size,
  scanPageBytesMax: size,
  scanBytesMax: size,
};
type Server = Awaited<ReturnType<typeof startServer>>;

const upload = ({ request }: Server, body: string) => request({ method: 'PUT', path: '/v1/kv/k', body });

/** `rest` is the end of the headers and the start of the body. */
async function startUploads({ baseUrl }: Server, count: number, rest: string): Promise<RawConnection[]> {
  const connections = await Promise.all(Array.from({ length: count }, () => RawConnection.open(baseUrl)));
  for (const connection of connections) {
    onTestFinished(() => connection.destroy());
    connection.write(`PUT /v1/kv/slow HTTP/1.1\r\nHost: localhost\r\n${rest}`);
  }
  return connections;
}

/** Delays the next `count` requests to the store until the returned function is called. */
function hold({ node }: Server, count: number): () => void {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  for (let i = 0; i < count; i += 1) node.answerNext((_, store) => released.then(store));
  return release;
}

const declared = `Content-Length: ${size}\r\n\r\n`;
const chunked = `Transfer-Encoding: chunked\r\n\r\n${size.toString(16)}\r\n`;

it.each([
  { name: 'declared length', head: declared, fastPath: true },
  { name: 'chunked', head: chunked, fastPath: true },
  { name: 'fast path off', head: declared, fastPath: false },
])('unfinished uploads count against the budget until they are dropped ($name)', async ({ head, fastPath }) => {
  const server = await startServer({ ...limits, fastPath });
  await upload(server, large);
  const connections = await startUploads(server, 21, head + large.slice(1));
  // One more in each round, in case the probe displaced an upload.
  const probe = async () => {
    connections.push(...(await startUploads(server, 1, head + large.slice(1))));
    return (await upload(server, large)).headers['retry-after'];
  };
  await expect.poll(probe).toBe('1');
  expect((await upload(server, 'x'.repeat(64 * 1024))).status).toBe(200);
  for (const connection of connections) connection.destroy();
  await expect.poll(async () => (await upload(server, large)).status).toBe(200);
});

it('an upload counts until its write has finished', async () => {
  const server = await startServer(limits);
  const release = hold(server, 21);
  const held = Array.from({ length: 21 }, () => upload(server, large));
  await expect.poll(() => server.node.seen.length).toBe(21);
  expect(expectProblem(await upload(server, large), 'overloaded').outcome).toBe('not_applied');
  release();
  await Promise.all(held);
  expect((await upload(server, large)).status).toBe(200);
});

it('announcing a length reserves nothing', async () => {
  const server = await startServer(limits);
  await startUploads(server, 40, `${declared}x`);
  expect((await upload(server, large)).status).toBe(201);
});

it('health checks and metrics are exempt from load shedding in every spelling', async () => {
  const server = await startServer({ requestsMax: 1 });
  const release = hold(server, 1);
  const held = upload(server, 'v');
  await expect.poll(() => server.node.seen.length).toBe(1);
  for (const path of ['/livez/', '/readyz/', '/metrics/', '/readyz?verbose', '/livez/?probe=1']) {
    expect((await server.request({ path })).status, path).toBe(200);
  }
  for (const path of ['/readyz/x', '/livezz', '/v1/kv/livez']) {
    expect((await server.request({ path })).status, path).toBe(429);
  }
  release();
  await held;
});

it('fallback=stale applies when the connection to the leader is congested', async () => {
  const server = await startServer(limits);
  await upload(server, 'v');
  server.node.answerNext(() => congested(onePartition, otherOrigin.nodeId));
  expect((await server.request({ path: '/v1/kv/k?fallback=stale' })).headers['flotilla-consistency']).toBe('stale');
});

const gets = (key: string) => Array.from({ length: 200 }, () => get(key));

it('batches of large values read little more than they may return', async () => {
  const { batch, node } = await startServer({ batchReadBytesMax: 8000 });
  await batch([put('k', 'x'.repeat(1000))]);
  await batch(gets('k'));
  const before = node.seen.length;
  for (const results of await Promise.all([batch(gets('k')), batch(gets('k'))])) {
    expect(results.filter(({ status }) => status === 200)).toHaveLength(8);
    expect(results.filter(({ status }) => status === 413)).toHaveLength(192);
  }
  expect(node.seen.length - before).toBe(18);
});

it.each(['small', 'absent'])('one %s value restores full parallelism after large ones', async (key) => {
  const server = await startServer({ batchReadBytesMax: 8000 });
  await server.batch([put('k', 'x'.repeat(1000)), put('small'), get('k')]);
  const before = server.node.seen.length;
  server.node.answerNext((_, store) => store());
  const release = hold(server, 100);
  const results = server.batch(gets(key));
  await expect.poll(() => server.node.seen.length - before).toBe(101);
  release();
  await results;
});

it('parallel batches share one limit on the bytes they expect', async () => {
  const server = await startServer({ batchReadBytesMax: 8000 });
  await server.batch([put('k', 'x'.repeat(1000)), get('k')]);
  const before = server.node.seen.length;
  const release = hold(server, 100);
  const batches = Array.from({ length: 4 }, () => server.batch(gets('k')));
  // One read per batch, and nine shared ones.
  await expect.poll(() => server.node.seen.length - before).toBe(13);
  release();
  await Promise.all(batches);
});
