/** The listener's limits: slow, excess and late requests get an error, and do not affect others. */
import { Agent } from 'node:http';
import { afterEach, describe, expect, it } from 'vitest';
import type { LimitsConfig } from '../../../../src/config/config.ts';
import { HttpListenError, startHttp } from '../../../../src/server/http/server/server.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { expectJson, expectProblem } from '../expect-response.ts';
import { RawConnection, send } from '../http-client.ts';
import { FakeNode } from '../fake-node.ts';
import { frontConfig, startFront, type Front } from '../start-front.ts';

let front: Front;
afterEach(() => front.close());

async function start(limits: Partial<LimitsConfig> = {}): Promise<void> {
  front = await startFront({ limits: { connectionCheckIntervalMs: 20, ...limits } });
}

/** Holds the next requests in the store until it is opened. `arrived` waits until that many are held. */
function holdNext(count: number): { open(): void; arrived(wanted: number): Promise<void> } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  let held = 0;
  let wake = (): void => {};
  for (let index = 0; index < count; index++) {
    front.node.answerNext(async (_request, store) => {
      held += 1;
      wake();
      await opened;
      return store();
    });
  }
  const arrived = async (wanted: number): Promise<void> => {
    while (held < wanted) await new Promise<void>((resolve) => (wake = resolve));
  };
  return { open, arrived };
}

const putHead = 'PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\n';

describe('slow clients', () => {
  it('times out headers that do not arrive', async () => {
    await start({ headersTimeoutMs: 100, receiveTimeoutMs: 10_000 });
    const slow = await RawConnection.open(front.baseUrl);
    slow.write('GET /v1/kv/a HTTP/1.1\r\nHo');
    const answer = await slow.answer();
    expectProblem(answer, 'request_timeout');
    expect(answer?.headers.connection).toBe('close');
    slow.socket.end();
    await slow.closed();
  });

  it('times out a connection that never sends anything', async () => {
    await start({ headersTimeoutMs: 100, receiveTimeoutMs: 10_000 });
    const silent = await RawConnection.open(front.baseUrl);
    expectProblem(await silent.answer(), 'request_timeout');
    await silent.closed();
  });

  it('does not count a stall of the machine against a client', async () => {
    await start({ headersTimeoutMs: 400, connectionCheckIntervalMs: 50 });
    const prompt = await RawConnection.open(front.baseUrl);
    // Lets the server accept the connection and check it once.
    await new Promise((resolve) => setTimeout(resolve, 80));
    const until = performance.now() + 600;
    while (performance.now() < until);
    // The overdue check runs before this timer.
    await new Promise((resolve) => setTimeout(resolve, 20));
    prompt.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    expect((await prompt.answer())?.status).toBe(200);
  });

  it.each(['Content-Length: 10\r\n\r\nhalf', 'Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n'])(
    'times out a body that does not arrive, and applies nothing of it: %s',
    async (rest) => {
      await start({ headersTimeoutMs: 100, receiveTimeoutMs: 150 });
      const slow = await RawConnection.open(front.baseUrl);
      slow.write(`${putHead}${rest}`);
      expectProblem(await slow.answer(), 'request_timeout');
      await slow.closed();
      expect(front.node.seen).toEqual([]);
    },
  );

  it('lets a write take longer than its upload may', async () => {
    await start({ headersTimeoutMs: 50, receiveTimeoutMs: 60 });
    front.node.answerNext(async (_request, store) => {
      await new Promise((resolve) => setTimeout(resolve, 300));
      return store();
    });
    expect((await send(front.baseUrl, { method: 'PUT', path: '/v1/kv/a', body: 'x' })).status).toBe(201);
  });

  it('closes an idle keep-alive connection', async () => {
    await start({ keepAliveTimeoutMs: 50 });
    const idle = await RawConnection.open(front.baseUrl);
    idle.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    expect((await idle.answer())?.status).toBe(200);
    await idle.closed();
  });

  it('stops reading a refused upload after the linger time', async () => {
    await start({ lingerTimeoutMs: 100 });
    const endless = await RawConnection.open(front.baseUrl);
    endless.write(`${putHead}Content-Length: 100000000\r\n\r\n`);
    const drip = setInterval(() => endless.write(Buffer.alloc(1000)), 5);
    expectProblem(await endless.answer(), 'value_too_large');
    await endless.closed();
    clearInterval(drip);
  });
});

describe.each([true, false])('an unread response (fast path: %s)', (fastPath) => {
  /** More than sockets hold. */
  const valueBytes = 32 * 1024 * 1024;
  const limits = { fastPath, valueBytesMax: valueBytes, commandBytesMax: 2 * valueBytes };

  it('closes the connection after the stall timeout', async () => {
    await start({ ...limits, streamStallTimeoutMs: 100 });
    await send(front.baseUrl, { method: 'PUT', path: '/v1/kv/large', body: Buffer.alloc(valueBytes) });
    const reader = await RawConnection.open(front.baseUrl);
    reader.socket.pause();
    reader.write('GET /v1/kv/large HTTP/1.1\r\nHost: x\r\n\r\n');
    await expect.poll(() => front.node.seen).toHaveLength(2);
    await expect.poll(() => front.server.connections()).toBe(0);
    reader.destroy();
  });
});

describe('many requests', () => {
  it('refuses requests beyond requestsMax at once, and still serves health checks', async () => {
    await start({ requestsMax: 2 });
    const gate = holdNext(2);
    const held = [1, 2].map((n) => send(front.baseUrl, { method: 'PUT', path: `/v1/kv/${n}`, body: 'x' }));
    await gate.arrived(2);
    for (const path of ['/v1/kv/3', '/v1/cluster']) {
      const refused = await send(front.baseUrl, { path });
      expectProblem(refused, 'overloaded');
      expect(refused.headers['retry-after']).toBe('1');
    }
    expectJson(await send(front.baseUrl, { path: '/livez' }), 'livez');
    expectJson(await send(front.baseUrl, { path: '/readyz' }), 'readyz');
    gate.open();
    expect((await Promise.all(held)).map((answer) => answer.status)).toEqual([201, 201]);
    expect((await send(front.baseUrl, { path: '/v1/kv/1' })).status).toBe(200);
  });

  it('frees the slot of a disconnected client once its request has finished', async () => {
    await start({ requestsMax: 1 });
    const gate = holdNext(1);
    const gone = await RawConnection.open(front.baseUrl);
    gone.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);
    gone.destroy();
    expectProblem(await send(front.baseUrl, { path: '/v1/kv/a' }), 'overloaded');
    gate.open();
    await expect.poll(async () => (await send(front.baseUrl, { path: '/v1/kv/slow' })).status).toBe(200);
  });

  it('frees the slot of an aborted upload', async () => {
    await start({ requestsMax: 1 });
    const gone = await RawConnection.open(front.baseUrl);
    gone.write(`${putHead}Expect: 100-continue\r\nContent-Length: 10\r\n\r\nhalf`);
    expect((await gone.answer())?.status).toBe(100);
    gone.destroy();
    await expect.poll(async () => (await send(front.baseUrl, { path: '/v1/kv/slow' })).status).toBe(404);
    expect(front.node.seen.every(({ request }) => request.type === 'read')).toBe(true);
  });

  it('bounds the requests that one connection has waiting', async () => {
    await start({ pipelinedRequestsMax: 3 });
    const gate = holdNext(1);
    const greedy = await RawConnection.open(front.baseUrl);
    greedy.write(`${putHead}Content-Length: 1\r\n\r\nx${'GET /v1/kv/slow HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(3)}`);
    await gate.arrived(1);
    gate.open();
    const statuses: (number | undefined)[] = [];
    for (let index = 0; index < 4; index++) statuses.push((await greedy.answer())?.status);
    expect(statuses).toEqual([201, 200, 200, 429]);
    greedy.destroy();
  });

  it('takes no more connections than connectionsMax', async () => {
    await start({ connectionsMax: 1 });
    const first = await RawConnection.open(front.baseUrl);
    first.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    expect((await first.answer())?.status).toBe(200);
    const second = await RawConnection.open(front.baseUrl);
    second.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    expect(await second.answer()).toBeUndefined();
    first.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    expect((await first.answer())?.status).toBe(200);
    first.destroy();
  });
});

describe('pipelined requests', () => {
  it('run concurrently while they only read', async () => {
    await start();
    const gate = holdNext(2);
    const connection = await RawConnection.open(front.baseUrl);
    connection.write('GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\nGET /v1/kv/b HTTP/1.1\r\nHost: x\r\n\r\n');
    await gate.arrived(2);
    gate.open();
    expect([(await connection.answer())?.status, (await connection.answer())?.status]).toEqual([404, 404]);
    connection.destroy();
  });

  it('wait for a write before them', async () => {
    await start();
    const gate = holdNext(1);
    const connection = await RawConnection.open(front.baseUrl);
    connection.write(`${putHead}Content-Length: 1\r\n\r\nxGET /v1/kv/slow HTTP/1.1\r\nHost: x\r\n\r\n`);
    await gate.arrived(1);
    // A request on another connection completes meanwhile, so the pipelined GET has had time to start.
    await send(front.baseUrl, { path: '/v1/kv/other' });
    const seen = front.node.seen.map(({ request }) => 'key' in request && Buffer.from(request.key).toString());
    expect(seen).toEqual(['slow', 'other']);
    gate.open();
    expect((await connection.answer())?.status).toBe(201);
    expect((await connection.answer())?.body.toString()).toBe('x');
    connection.destroy();
  });

  it.each([true, false])('are never answered with the error of a later one (fast path: %s)', async (fastPath) => {
    await start({ fastPath });
    const gate = holdNext(1);
    const connection = await RawConnection.open(front.baseUrl);
    connection.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);
    connection.write('garbage\r\n\r\n');
    await send(front.baseUrl, { path: '/v1/kv/other' });
    gate.open();
    const answer = await connection.answer();
    expect(answer?.status).toBe(201);
    // Either this response closed the connection, or an error response follows.
    if (answer?.headers.connection !== 'close') expectProblem(await connection.answer(), 'invalid_request');
    await connection.closed();
  });

  it('are cut off without an error if the body of a later one is malformed', async () => {
    await start({ fastPath: false });
    const gate = holdNext(1);
    const connection = await RawConnection.open(front.baseUrl);
    connection.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);
    connection.write(`${putHead}Transfer-Encoding: chunked\r\n\r\nno chunk\r\n`);
    // The client would take an error for the response to the write that is running.
    expect(await connection.answer()).toBeUndefined();
    gate.open();
  });

  it('are not started once their client has disconnected', async () => {
    await start();
    const gate = holdNext(1);
    const connection = await RawConnection.open(front.baseUrl);
    connection.write(`${putHead}Content-Length: 1\r\n\r\nxDELETE /v1/kv/slow HTTP/1.1\r\nHost: x\r\n\r\n`);
    await gate.arrived(1);
    connection.socket.resetAndDestroy();
    await expect.poll(() => front.server.connections()).toBe(0);
    gate.open();
    await expect.poll(async () => (await send(front.baseUrl, { path: '/v1/kv/slow' })).body.toString()).toBe('x');
  });
});

describe('an error that closes the connection', () => {
  const reads = 15;

  /** Its responses exceed the kernel's buffers, so the last one, that of an applied write, is still queued. */
  async function slowReader(rest: string): Promise<RawConnection> {
    await start({ drainIdleMs: 0 });
    await send(front.baseUrl, { method: 'PUT', path: '/v1/kv/large', body: Buffer.alloc(1_000_000) });
    const connection = await RawConnection.open(front.baseUrl);
    connection.socket.pause();
    const read = 'GET /v1/kv/large HTTP/1.1\r\nHost: x\r\n\r\n';
    connection.write(`${read.repeat(reads)}${putHead}Content-Length: 1\r\n\r\na${rest}`);
    await expect.poll(async () => (await send(front.baseUrl, { path: '/v1/kv/slow' })).status).toBe(200);
    return connection;
  }

  async function expectResponses(connection: RawConnection): Promise<void> {
    connection.socket.resume();
    for (let read = 0; read < reads; read += 1) expect((await connection.answer())?.status).toBe(200);
    expect((await connection.answer())?.status).toBe(201);
  }

  it('follows the queued responses when the node stops', async () => {
    const connection = await slowReader('');
    const idle = await RawConnection.open(front.baseUrl);
    idle.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    await idle.answer();
    const closed = front.server.close(60_000);
    expectProblem(await idle.answer(), 'shutting_down');
    await expectResponses(connection);
    expectProblem(await connection.answer(), 'shutting_down');
    await closed;
  });

  it('follows the queued responses when a later request is malformed', async () => {
    const connection = await slowReader(`${putHead}Transfer-Encoding: chunked\r\n\r\n`);
    connection.write('not a chunk\r\n');
    // A round trip on another connection lets the server read it.
    await send(front.baseUrl, { path: '/livez' });
    await expectResponses(connection);
    expectProblem(await connection.answer(), 'invalid_request');
  });
});

describe('closing', () => {
  it('finishes requests in flight, closes idle connections, and accepts no new ones', async () => {
    await start();
    const idle = await RawConnection.open(front.baseUrl);
    idle.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    await idle.answer();
    const untouched = await RawConnection.open(front.baseUrl);
    await expect.poll(() => front.server.connections()).toBe(2);
    const gate = holdNext(1);
    const busy = await RawConnection.open(front.baseUrl);
    busy.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);

    const closed = front.server.close(60_000);
    await Promise.all([idle.closed(), untouched.closed()]);
    await expect(send(front.baseUrl, { path: '/livez' })).rejects.toThrow('ECONNREFUSED');
    gate.open();
    const answer = await busy.answer();
    expect(answer?.status).toBe(201);
    expect(answer?.headers.connection).toBe('close');
    await closed;
    await busy.closed();
  });

  it('refuses a request that is pipelined after one in flight', async () => {
    await start();
    const gate = holdNext(1);
    const busy = await RawConnection.open(front.baseUrl);
    busy.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);
    const closed = front.server.close(60_000);
    await expect.poll(() => send(front.baseUrl, { path: '/livez' }).catch(String)).toMatch(/ECONNREFUSED/);
    busy.write('GET /v1/kv/slow HTTP/1.1\r\nHost: x\r\n\r\n');
    gate.open();
    expect((await busy.answer())?.status).toBe(201);
    await closed;
    await busy.closed();
    expect(front.node.seen.length).toBe(1);
  });

  it('aborts requests that outlast the grace period', async () => {
    await start();
    const gate = holdNext(1);
    const stuck = await RawConnection.open(front.baseUrl);
    stuck.write(`${putHead}Content-Length: 1\r\n\r\nx`);
    await gate.arrived(1);
    await front.server.close(20);
    expect(await stuck.answer()).toBeUndefined();
    gate.open();
  });
});

describe('listening', () => {
  it('names listener and port when the port is in use', async () => {
    await start();
    const port = Number(new URL(front.baseUrl).port);
    const config = frontConfig({ config: { http: { host: '127.0.0.1', port, advertise: front.baseUrl } } });
    const { metrics } = front;
    const node = new FakeNode();
    const second = startHttp({ ...node.services(config), config, logger: silentLogger, metrics });
    await expect(second).rejects.toBeInstanceOf(HttpListenError);
    await expect(second).rejects.toMatchObject({
      code: 'EADDRINUSE',
      message: `the HTTP listener cannot open 127.0.0.1:${port}: the port is in use`,
    });
  });

  it('reuses one connection for many requests', async () => {
    await start();
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    for (let round = 0; round < 5; round++) await send(front.baseUrl, { path: '/v1/kv/a', agent });
    expect(front.server.connections()).toBe(1);
    agent.destroy();
  });
});
