/** Resuming a watch over HTTP: the largest cursors, and reconnects of a browser's EventSource. */
import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { formatCursor, nameOf } from '../../../src/server/service/watch/cursor.ts';
import type { WatchOutcome } from '../../../src/server/service/watch/hub.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { FakeNode, onePartition } from './fake-node.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
afterEach(async () => {
  vi.restoreAllMocks();
  await front.close();
});

function largestCursor(partitions: readonly PartitionId[]): string {
  const position = { generation: 2 ** 32 - 1, index: Number.MAX_SAFE_INTEGER, done: 1_000_000 };
  const positions = new Map(partitions.map((id) => [id, position]));
  return formatCursor(nameOf({ type: 'prefix', bytes: Buffer.alloc(0) }), { cluster: 2 ** 32 - 1, positions });
}

it.each([true, false])('accepts the largest cursor of 4,096 partitions (fast path: %s)', async (fastPath) => {
  const partitions = Array.from({ length: 4096 }, (_, at) => (at + 1) as PartitionId);
  vi.spyOn(FakeNode.prototype, 'partitions').mockReturnValue(partitions);
  front = await startFront({ limits: { fastPath } });
  const resumed: unknown[] = [];
  front.node.watchOutcome = ({ from, begin }) => {
    resumed.push(from?.positions.size);
    begin().end({ type: 'shutting_down' });
    return { type: 'watching', close: () => undefined };
  };
  const cursor = largestCursor(partitions);
  const [path, headers] = [`/v1/watch?from=${cursor}`, { 'Last-Event-ID': cursor }];
  for (const request of [{ path }, { path: '/v1/watch', headers }, { path, headers }]) {
    expect((await send(front.baseUrl, request)).status).toBe(200);
  }
  expect(resumed).toEqual([4096, 4096, 4096]);
  for (const other of ['/v1/kv?from=', '/v1/watch?prefix=']) {
    expectProblem(await send(front.baseUrl, { path: other + cursor }), 'uri_too_long');
  }
});

it.each([true, false])('limits the headers by the current partition count (fast path: %s)', async (fastPath) => {
  front = await startFront({ limits: { fastPath } });
  const request = { path: '/v1/kv/a', headers: { 'X-Large': 'x'.repeat(17 * 1024) } };
  expectProblem(await send(front.baseUrl, request), 'headers_too_large');

  const partitions = Array.from({ length: 200 }, (_, at) => (at + 1) as PartitionId);
  vi.spyOn(FakeNode.prototype, 'partitions').mockReturnValue(partitions);
  expectProblem(await send(front.baseUrl, request), 'key_not_found');
});

describe.each([true, false])('after thousands of splits (fast path: %s)', (fastPath) => {
  const partitions = Array.from({ length: 4096 }, (_, at) => (at + 1) as PartitionId);
  const cursor = largestCursor(partitions);
  const resume = `GET /v1/watch?from=${cursor} HTTP/1.1\r\nHost: a\r\nLast-Event-ID: ${cursor}\r\n\r\n`;

  async function start(): Promise<void> {
    front = await startFront({ limits: { fastPath } });
    front.node.watchOutcome = ({ begin }) => {
      begin().end({ type: 'shutting_down' });
      return { type: 'watching', close: () => undefined };
    };
  }

  function open(): Socket {
    const { hostname, port } = new URL(front.baseUrl);
    return connect(Number(port), hostname).on('error', () => undefined);
  }

  /** The start of the response, or nothing if the connection closes first. */
  function statusLine(socket: Socket, request: string): Promise<string> {
    socket.write(request);
    return new Promise((resolve) => {
      socket.once('data', (data) => resolve(data.toString().slice(0, 12))).once('close', () => resolve(''));
    });
  }

  it('a watch resumes without a restart', async () => {
    await start();
    expect(await statusLine(open(), resume)).toBe('HTTP/1.1 431');
    vi.spyOn(FakeNode.prototype, 'partitions').mockReturnValue(partitions);
    expect(await statusLine(open(), resume)).toBe('HTTP/1.1 200');
  });

  it('a connection from before them is closed instead of refusing the watch for good', async () => {
    await start();
    const socket = open();
    // This is too large for the fast path, so Node's parser takes the connection.
    const first = `HEAD /livez HTTP/1.1\r\nHost: a\r\nX-Large: ${'x'.repeat(16_340)}\r\n\r\n`;
    expect(await statusLine(socket, first)).toBe('HTTP/1.1 200');
    vi.spyOn(FakeNode.prototype, 'partitions').mockReturnValue(partitions);
    expect(await statusLine(socket, resume)).toBe('');
  });
});

describe('an EventSource', () => {
  const cursor = largestCursor([onePartition]);
  const accept = { Accept: 'text/event-stream' };
  const reconnect = { path: '/v1/watch', headers: { ...accept, 'Last-Event-ID': cursor } };
  const noLeader: WatchOutcome = {
    type: 'failed',
    outcome: { type: 'no_leader', partition: onePartition, detail: 'no quorum' },
  };

  async function expectRetry(request: Parameters<typeof send>[1], code: string): Promise<void> {
    const { status, headers, body } = await send(front.baseUrl, request);
    expect([status, headers['content-type']]).toEqual([200, 'text/event-stream; charset=utf-8']);
    expect(body.toString()).toMatch(
      new RegExp(`^retry: 1000\nid: ${cursor}\nevent: end\ndata: {.*"code":"${code}".*}\n\n$`),
    );
  }

  it.each<[string, WatchOutcome]>([
    ['no_leader', noLeader],
    ['shutting_down', { type: 'failed', outcome: { type: 'shutting_down' } }],
    ['overloaded', { type: 'too_many', detail: 'too many watches' }],
  ])('keeps its cursor and reconnects after %s', async (code, outcome) => {
    front = await startFront();
    front.node.watchOutcome = () => outcome;
    await expectRetry(reconnect, code);
    await expectRetry({ path: `/v1/watch?from=${cursor}`, headers: accept }, code);
  });

  it('reconnects after admission control refused it', async () => {
    front = await startFront({ limits: { requestsMax: 0 } });
    await expectRetry(reconnect, 'overloaded');
    expectProblem(await send(front.baseUrl, { ...reconnect, path: '/v1/kv' }), 'overloaded');
  });

  it('gets an error status without a usable cursor, as other clients always do', async () => {
    front = await startFront();
    front.node.watchOutcome = () => noLeader;
    expectProblem(await send(front.baseUrl, { path: '/v1/watch', headers: accept }), 'no_leader');
    expectProblem(await send(front.baseUrl, { path: `/v1/watch?from=${cursor}` }), 'no_leader');
    front.node.watchOutcome = () => ({ type: 'too_old', detail: 'the log begins at 9' });
    const { detail } = expectProblem(await send(front.baseUrl, reconnect), 'cursor_expired');
    expect(detail).toMatch(/initial=true, or take a new cursor.*read the keys.*watch from that cursor/);
  });
});
