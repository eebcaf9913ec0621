/** A stopping node sends its clients elsewhere without cutting off a request that is in transit. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { RawConnection, send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

const drainIdleMs = 250;

let front: Front;
let now = 1000;
/** The time that passes with each read of the clock, in ms. */
let passing = 0;
beforeEach(async () => {
  passing = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => (now += passing));
  front = await startFront({ limits: { drainIdleMs } });
});
afterEach(async () => {
  now += drainIdleMs;
  await front.close();
  vi.restoreAllMocks();
});

const get = 'GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n';
const put = 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx';

/** An idle keep-alive connection that has served a request. */
async function idleConnection(): Promise<RawConnection> {
  const connection = await RawConnection.open(front.baseUrl);
  connection.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
  expect((await connection.answer())?.headers.connection).not.toBe('close');
  return connection;
}

async function untilNobodyIsLetIn(): Promise<void> {
  await expect.poll(() => send(front.baseUrl, { path: '/livez' }).catch(String)).toMatch(/ECONNREFUSED/);
}

it('a closing server accepts no connections, keeps serving, and closes each connection with its response', async () => {
  const kept = await idleConnection();
  const other = await idleConnection();
  const closed = front.server.close(60_000);
  await untilNobodyIsLetIn();
  kept.write(put);
  const written = await kept.answer();
  expect(written?.status).toBe(201);
  expect(written?.headers.connection).toBe('close');
  await kept.closed();
  other.write('GET /v1/kv/nothing HTTP/1.1\r\nHost: x\r\n\r\n');
  const missing = await other.answer();
  expect([missing?.status, missing?.headers.connection]).toEqual([404, 'close']);
  await closed;
});

it('no response closes its connection before the listener is closed, which could reset a reconnecting client', async () => {
  const kept = await idleConnection();
  // No event loop turn looks short, so the listener stays open for the maximum time.
  passing = 1;
  const closed = front.server.close(60_000);
  for (let closing = false; !closing;) {
    kept.write(get);
    closing = (await kept.answer())?.headers.connection === 'close';
  }
  expect(await send(front.baseUrl, { path: '/livez' }).catch(String)).toMatch(/ECONNREFUSED/);
  now += drainIdleMs;
  await closed;
});

it('all pipelined requests are served, and the last response closes the connection', async () => {
  const kept = await idleConnection();
  const closed = front.server.close(60_000);
  await untilNobodyIsLetIn();
  kept.write(put + get + get);
  const answers = [await kept.answer(), await kept.answer(), await kept.answer()];
  expect(answers.map((answer) => answer?.status)).toEqual([201, 200, 200]);
  expect(answers.map((answer) => answer?.headers.connection === 'close')).toEqual([false, false, true]);
  await kept.closed();
  await closed;
});

it('a request in transit on an idle connection is served, while new connections are refused', async () => {
  const kept = await idleConnection();
  const closed = front.server.close(60_000);
  await untilNobodyIsLetIn();
  now += drainIdleMs - 1;
  kept.write(put);
  const answer = await kept.answer();
  expect(answer?.status).toBe(201);
  expect(answer?.headers.connection).toBe('close');
  // No connection is left to wait for.
  await closed;
});

it('closing waits for idle connections no longer than drainIdleMs', async () => {
  const kept = await idleConnection();
  const closed = front.server.close(60_000);
  await untilNobodyIsLetIn();
  expect(kept.ended).toBe(false);
  now += drainIdleMs;
  await kept.closed();
  await closed;
});

it('a request that races with the close of its connection gets an error, and is not started', async () => {
  const kept = await idleConnection();
  const witness = await idleConnection();
  const closed = front.server.close(60_000);
  await untilNobodyIsLetIn();
  // The client does not notice that its connection was closed, and sends a request.
  kept.socket.pause();
  now += drainIdleMs;
  expectProblem(await witness.answer(), 'shutting_down');
  kept.write(put);
  kept.socket.resume();
  const answer = await kept.answer();
  expectProblem(answer, 'shutting_down');
  expect(answer?.headers.connection).toBe('close');
  await closed;
  expect(front.node.seen).toEqual([]);
});
