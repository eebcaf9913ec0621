/** Half-closed connections, and headers that RFC 9110 and RFC 9112 prescribe a response for. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Locks } from '../../../src/server/service/locks/locks.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { hideUserBuffers } from '../../network/sockets/private-fields.ts';
import { expectProblem } from './expect-response.ts';
import { RawConnection } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

const request = (line: string, headers = '', body = '') =>
  `${line} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
const put = (headers = '') => request('PUT /v1/kv/k', headers, 'v');

describe.each([
  { fastPath: true, inPlace: true },
  { fastPath: true, inPlace: false },
  { fastPath: false, inPlace: false },
])('fast path: $fastPath, reading in place: $inPlace', ({ fastPath, inPlace }) => {
  if (!inPlace) beforeEach(hideUserBuffers);
  let front: Front;
  let client: RawConnection;
  beforeEach(async () => {
    front = await startFront({ limits: { fastPath } });
    client = await RawConnection.open(front.baseUrl);
  });
  afterEach(() => {
    client.destroy();
    return front.close();
  });

  it.each([
    ['a plain put', put(), '', [201]],
    ['Connection: close', put('Connection: close\r\n'), '', [201]],
    ['HTTP/1.0', put().replace('1.1', '1.0'), '', [201]],
    ['an Express route', request('POST /set/k/v'), '', [200]],
    ['a transaction', request('POST /v1/txn', '', '{"then":[{"op":"put","key":"k","value":"v"}]}'), '', [200]],
    ['a scan page sent during another request', put(), request('GET /v1/kv'), [201, 200]],
    ['pipelined requests', put() + put(), '', [201, 200]],
    ['a request sent during another', put(), put(), [201, 200]],
    ['an Express request sent during another', put(), request('POST /set/k/v'), [201, 200]],
  ])('responds to %s after a half-close, then closes', async (_, first, last, expected) => {
    front.node.answerNext(async (_request, apply) => {
      await new Promise<void>((resolve) => client.socket.end(last, resolve));
      // The server reads the FIN within these turns of the event loop.
      for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
      return apply();
    });
    client.write(first);
    const statuses = [];
    for (let next = await client.answer(); next !== undefined; next = await client.answer()) statuses.push(next.status);
    expect(statuses).toEqual(expected);
  });

  it('refuses a body that a half-close cuts short', async () => {
    client.socket.end(put().slice(0, -1));
    expectProblem(await client.answer(), 'invalid_request');
    expect(front.node.seen).toEqual([]);
  });

  it.each(['', request('GET /livez')])("ends a lock's wait when its client closes after sending %j", async (last) => {
    const acquire = vi.spyOn(Locks.prototype, 'acquire').mockImplementation(({ onClientGone }) => {
      client.socket.end(last);
      return new Promise((resolve) => onClientGone?.(() => resolve(refusal('lock_held', 'The client has gone.'))));
    });
    onTestFinished(() => acquire.mockRestore());
    client.write(request('POST /v1/locks/l', '', '{"ttl":"1h"}'));
    expectProblem(await client.answer(), 'lock_held');
  });

  it('ends a watch when its client closes', async () => {
    client.socket.end(request('GET /v1/watch?key=k'));
    await expect.poll(() => front.node.watchesClosed).toBe(1);
  });

  it.each([
    put('Content-Range: bytes 1-1/5\r\n'),
    request('POST /set/k/v', 'Content-Range: bytes 1-1/5\r\n'),
    put('hOST: y\r\n'),
    request('GET /v1/cluster', 'Host: x\r\n'),
    put().replace('Host: x', 'Host: x, y'),
  ])('refuses %j', async (text) => {
    client.write(text);
    expectProblem(await client.answer(), 'invalid_request');
    expect(front.node.seen).toEqual([]);
  });

  it('evaluates a condition with empty list elements', async () => {
    client.write(put('X-Note: host\r\n'));
    const etag = (await client.answer())!.headers.etag!;
    for (const status of [200, 412]) {
      client.write(put(`If-Match: ,${etag},\r\n`));
      expect((await client.answer())?.status).toBe(status);
    }
  });
});
