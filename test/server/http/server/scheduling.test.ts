import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import { ConnectionAccount } from '../../../../src/server/http/server/connection-account.ts';
import { workOf } from '../../../../src/server/http/server/request-work.ts';
import type { ScheduledStep } from '../../../../src/cluster/scheduler/step-queue.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import { send } from '../http-client.ts';
import { startFront } from '../start-front.ts';

test.each([
  ['GET', '/v1/kv/a', {}, 1, false],
  ['PUT', '/v1/kv/a', { 'content-length': '1000000' }, 490, false],
  ['PUT', '/v1/kv64/YQ', { 'transfer-encoding': 'chunked' }, 10, false],
  ['POST', '/v1/batches', { 'content-length': '25600' }, 102, false],
  ['POST', '/v1/leases', { 'content-length': '20' }, 2, false],
  ['DELETE', '/v1/leases/1-2', {}, 32, true],
  ['GET', '/v1/kv?prefix=a', {}, 13, true],
  ['GET', 'http://host/v1/kv?prefix=a&limit=10000', {}, 1251, true],
  ['GET', '/v1/kv?limit=1', { accept: 'application/x-ndjson' }, 126, true],
  ['GET', '/v1/count?prefix=a', {}, 126, true],
  ['DELETE', '/v1/kv?prefix=a', {}, 126, true],
  ['GET', '/v1/watch?prefix=a', {}, 32, false],
  ['GET', '/v1/watch?prefix=a&initial=true', {}, 126, true],
  ['GET', '/v1/cluster', {}, 32, false],
  ['POST', '/v1/restore', { 'content-length': '9000000000' }, 32, false],
])('the work of %s %s %j', (method, url, headers, cost, readsRanges) => {
  expect(workOf({ method, url, headers, httpVersion: '1.1', complete: true }, defaults.limits)).toEqual({
    cost,
    readsRanges,
  });
});

describe("a connection's account", () => {
  const accounts = new ConnectionAccount({ holds: ({ tokenHash }) => tokenHash === 'valid' }, '7');
  const address = '10.0.0.1';

  test('belongs to a valid token, and otherwise to the address', () => {
    expect(accounts.of({ id: 'id', tokenHash: 'valid', address }, 'c')).toEqual({
      owner: 'id',
      client: 'c',
      connection: '7',
    });
    expect(accounts.of({ id: 'id', tokenHash: 'forged', address }, 'c').owner).toBe(address);
  });

  test.each([undefined, '', 'a, b', 'x'.repeat(65), 'é'])('has no client for the header %j', (header) => {
    expect(accounts.of({ ...anonymous, address }, header).client).toBe('');
  });
});

describe.each([true, false])('a request that must wait, with the fast path %s', (fastPath) => {
  /** A node on which every request waits, and whose clock moves only when the test says so. */
  async function busyNode() {
    const front = await startFront({ limits: { fastPath } });
    onTestFinished(() => front.close());
    const time = { nowMs: 0 };
    front.node.nowMs = () => time.nowMs;
    const steps: ScheduledStep[] = [];
    vi.spyOn(front.scheduler.requests, 'maybeStart').mockReturnValue(false);
    vi.spyOn(front.scheduler.requests, 'wait').mockImplementation((step) => void steps.push(step));
    const waiting = () => vi.waitUntil(() => steps.shift(), 10_000);
    return { front, time, waiting };
  }

  test('keeps its caller and its deadline', async () => {
    const { front, time, waiting } = await busyNode();
    const headers = { 'Flotilla-Timeout-Ms': '4000', 'Flotilla-Client': 'app' };
    const answer = send(front.baseUrl, { method: 'PUT', path: '/v1/kv/a', headers, body: 'x' });
    const step = await waiting();
    expect(step.giveUpAt).toBe(3000);
    time.nowMs = 1500;
    step.start();
    expect((await answer).status).toBe(201);
    expect(front.node.seen[0]?.options).toMatchObject({
      deadlineAt: 4000,
      account: { owner: '127.0.0.1', client: 'app' },
    });
  });

  test('is refused as not applied', async () => {
    const { front, waiting } = await busyNode();
    const answer = send(front.baseUrl, { method: 'PUT', path: '/v1/kv/a', body: 'x' });
    (await waiting()).refuse('it is full');
    expect(JSON.parse(String((await answer).body))).toMatchObject({ code: 'overloaded', outcome: 'not_applied' });
    expect([front.node.seen, front.scheduler.requests.inFlight]).toEqual([[], 0]);
  });

  test.each([1, 300_000])('is dropped if its client has left after sending %i bytes', async (bytes) => {
    const { front, time, waiting } = await busyNode();
    const socket = connect(Number(new URL(front.baseUrl).port), '127.0.0.1').resume();
    socket.write(`PUT /v1/kv/a HTTP/1.1\r\nHost: n\r\nContent-Length: ${bytes}\r\n\r\n${'x'.repeat(bytes)}`);
    const step = await waiting();
    socket.end();
    if (bytes === 1) await once(socket, 'finish');
    // The node has read the end of that connection once it has served a later one.
    await send(front.baseUrl, { method: 'GET', path: '/livez' });
    time.nowMs = 1000;
    step.start();
    await once(socket, 'close');
    expect([front.node.seen, front.scheduler.requests.inFlight]).toEqual([[], 0]);
  });
});

test('a large body takes a turn after it has arrived, before it is parsed', async () => {
  const front = await startFront();
  onTestFinished(() => front.close());
  const turns: (() => void)[] = [];
  const takeSchedulerTurn = () => new Promise<undefined>((resolve) => turns.push(() => resolve(undefined)));
  Object.assign(front.scheduler.requests, { takeSchedulerTurn });
  const answer = send(front.baseUrl, { method: 'PUT', path: '/v1/kv/a', body: 'x'.repeat(300_000) });
  const giveTurn = await vi.waitUntil(() => turns.shift(), 10_000);
  expect(front.node.seen).toEqual([]);
  giveTurn();
  expect((await answer).status).toBe(201);
});
