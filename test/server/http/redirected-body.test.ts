/** A body that a client empties or shortens while it follows a redirect is never stored. */
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { expectProblem } from './expect-response.ts';
import { onePartition, oneTerm } from './fake-node.ts';
import { RawConnection, send, type Call } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

const leaderUrl = 'http://leader:7002';
const chunked = { 'Transfer-Encoding': 'chunked' };
const transaction = '{"then":[{"op":"put","key":"k","value":"é"}]}  ';
const writes = [
  { name: 'a put', method: 'PUT', path: '/v1/kv/k', body: 'héllo' },
  { name: 'a large put', method: 'PUT', path: '/v1/kv/k', body: 'é'.repeat(100_000) },
  { name: 'a put of a binary key', method: 'PUT', path: '/v1/kv64/aw', body: 'héllo' },
  { name: 'a transaction', method: 'POST', path: '/v1/txn', body: transaction },
];

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath }, config: { routing: 'redirect' } });
  });
  beforeEach(() => {
    front.node.seen.length = 0;
  });
  afterAll(() => front.close());

  const ask = (call: Call) => send(front.baseUrl, call);
  const notLeader = (): KvOutcome => {
    const hint = { nodeId: 'leader' as NodeId, term: oneTerm };
    return { type: 'not_leader', partition: onePartition, hint, http: leaderUrl };
  };
  /** The path and query of the redirect that `call` gets. */
  const redirect = async (call: Call): Promise<string> => {
    front.node.answerNext(notLeader);
    const answer = await ask(call);
    expectProblem(answer, 'not_leader');
    front.node.seen.length = 0;
    return answer.headers.location!.slice(leaderUrl.length);
  };

  describe.each(writes)('$name', ({ name: _, ...call }) => {
    const bytes = Buffer.byteLength(call.body);
    const named = `${call.path}?body_length=${bytes}`;

    it('is redirected with its length in bytes, and applied if it arrives whole', async () => {
      expect(await redirect(call)).toBe(named);
      for (const headers of [{}, chunked]) {
        expect((await ask({ ...call, path: named, headers })).status).toBeLessThan(300);
      }
    });

    it('is redirected with its length if it is chunked and asks for a redirect', async () => {
      expect(await redirect({ ...call, headers: { ...chunked, 'Flotilla-Route': 'redirect' } })).toBe(named);
    });

    it('is neither applied, forwarded nor redirected again if it arrives with another length', async () => {
      for (const headers of [{}, chunked, { 'Flotilla-Route': 'forward' }, { Expect: '100-continue' }]) {
        for (const body of ['', call.body.slice(0, -1), `${call.body} `]) {
          const problem = expectProblem(await ask({ ...call, path: named, headers, body }), 'invalid_request');
          expect(problem.detail).toMatch(
            `has ${Buffer.byteLength(body)} bytes, but had ${bytes} before a redirect (body_length). Nothing was applied.`,
          );
          expect(problem.detail).toContain('Flotilla-Route: forward');
        }
      }
      expect(front.node.seen).toEqual([]);
    });

    it('is refused if it arrives without a body', async () => {
      const connection = await RawConnection.open(front.baseUrl);
      onTestFinished(() => connection.destroy());
      connection.write(`${call.method} ${named} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      expect(expectProblem(await connection.answer(), 'invalid_request').detail).toContain('has 0 bytes');
    });

    it('names its length once in a later redirect', async () => {
      expect(await redirect({ ...call, path: named })).toBe(named);
    });
  });

  it.each([
    ['/v1/kv/k?', '/v1/kv/k?body_length=1'],
    ['/v1/kv/k?ttl=1h', '/v1/kv/k?ttl=1h&body_length=1'],
    ['/v1/kv/k?body%5Flength=%31&ttl=1h', '/v1/kv/k?ttl=1h&body_length=1'],
    ['/v1/kv/a&body_length=7', '/v1/kv/a&body_length=7?body_length=1'],
    ['http://proxied/v1/kv/k', '/v1/kv/k?body_length=1'],
  ])('redirects a put of %s to %s', async (path, target) => {
    expect(await redirect({ method: 'PUT', path, body: 'v' })).toBe(target);
  });

  it.each(['GET', 'DELETE', 'PUT'])('redirects a %s without a body unchanged', async (method) => {
    expect(await redirect({ method, path: '/v1/kv/k' })).toBe('/v1/kv/k');
  });

  it.each(['', '-1', '1.0', '0x1', '1&body_length=1'])('refuses body_length=%s', async (length) => {
    const answer = await ask({ method: 'PUT', path: `/v1/kv/k?body_length=${length}`, body: 'v' });
    expect(expectProblem(answer, 'invalid_request').detail).toMatch(/^(body_length must|Duplicate)/);
  });

  it('tells a client that followed the redirect of a put with a GET that nothing was applied', async () => {
    const answer = await ask({ path: '/v1/kv/k?body_length=5' });
    expect(expectProblem(answer, 'invalid_request').detail).toContain('Nothing was applied');
  });

  it.each(writes)('takes $name with and without its length for the same request', async ({ name, ...call }) => {
    const headers = { 'Idempotency-Key': name.replaceAll(' ', '-') };
    const path = await redirect({ ...call, headers });
    expectProblem(await ask({ ...call, headers, path, body: '' }), 'invalid_request');
    await ask({ ...call, headers, path });
    expect((await ask({ ...call, headers })).headers['idempotency-replayed']).toBe('true');
  });

  it('does not take the previous URL in Referer for a page of another site', async () => {
    const put = { method: 'PUT', body: 'v' };
    for (const [from, path] of [
      ['/v1/kv/k', '/v1/kv/k?body_length=1'],
      ['/v1/kv/k?', '/v1/kv/k?body_length=1'],
      ['/v1/kv/k?body_length=1', '/v1/kv/k'],
    ] as const) {
      const Referer = `http://follower:7001${from}`;
      expect((await ask({ ...put, path, headers: { Referer, 'User-Agent': 'curl/8.0' } })).status).toBeLessThan(300);
      const browser = { Referer, 'User-Agent': 'Mozilla/5.0' };
      expectProblem(await ask({ ...put, path, headers: browser }), 'cross_site_refused');
    }
  });
});
