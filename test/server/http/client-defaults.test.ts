/** What common HTTP clients do by default must neither lose nor garble data. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { onePartition } from './fake-node.ts';
import { RawConnection, send, type Call } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

/** Python's `splitlines`, which requests and httpx use on streams, ends a line at each of these. */
const lineBreaks = /[\n\r\u0085\u2028\u2029]/;
const text = 'Å\u0085日\u2028本\u2029😀';
const calls = [
  { method: 'GET', path: '/v1/kv/k' },
  { method: 'PUT', path: '/v1/kv/k', body: text },
  { method: 'PUT', path: '/v1/kv64/aw', body: text },
  { method: 'DELETE', path: '/v1/kv/k', body: '' },
  { method: 'POST', path: '/v1/txn', body: '{"then":[{"op":"put","key":"k","value":"v"}]}' },
];

async function routeOf({ node, baseUrl }: Front, call: Call): Promise<string | undefined> {
  node.seen.length = 0;
  await send(baseUrl, call);
  return node.seen.at(-1)?.options.route;
}

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath } });
  });
  afterAll(() => front.close());

  it.each<Record<string, string>>([
    {},
    { 'User-Agent': 'curl/8.5.0', Accept: '*/*' },
    { 'User-Agent': 'node', 'Accept-Encoding': 'gzip, deflate' },
    { 'User-Agent': 'my-program/1.0' },
  ])('a client that sends %j is forwarded, unless it asks for a redirect', async (headers) => {
    for (const call of calls) {
      expect(await routeOf(front, { ...call, headers })).toBe('forward');
      expect(await routeOf(front, { ...call, headers: { ...headers, 'Flotilla-Route': 'redirect' } })).toBe('redirect');
      expect(await routeOf(front, { ...call, headers, path: `${call.path}?route=redirect` })).toBe('redirect');
    }
  });

  describe('and routing: redirect', () => {
    let redirecting: Front;
    beforeAll(async () => {
      redirecting = await startFront({ limits: { fastPath }, config: { routing: 'redirect' } });
    });
    afterAll(() => redirecting.close());

    it.each(calls)('$method $path is redirected for any client, unless it asks to be forwarded', async (call) => {
      const headers = { 'User-Agent': 'Python-urllib/3.11' };
      expect(await routeOf(redirecting, { ...call, headers })).toBe('redirect');
      expect(await routeOf(redirecting, { ...call, headers: { 'Flotilla-Route': 'forward' } })).toBe('forward');
    });

    it.each(calls.slice(1))('$method $path forwards a streamed body, unless it asks for a redirect', async (call) => {
      const headers = { 'Transfer-Encoding': 'chunked' };
      expect(await routeOf(redirecting, { ...call, headers })).toBe('forward');
      expect(await routeOf(redirecting, { ...call, headers, path: `${call.path}?route=redirect` })).toBe('redirect');
    });

    it.each([
      ['a/../b', 'forward'],
      ['a/.?ttl=1h', 'forward'],
      ['a/%2E%2e/b', 'forward'],
      ['a/.%2e', 'forward'],
      ['a\\b', 'forward'],
      ['a/.b/...', 'redirect'],
      ['a%2F..%2Fb%5C%23', 'redirect'],
    ])('a put of %s gets a %s, so that no URL parser changes its key', async (key, route) => {
      const call = { method: 'PUT', path: `/v1/kv/${key}` };
      expect(await routeOf(redirecting, call)).toBe(route);
      expect(await routeOf(front, { ...call, headers: { 'Flotilla-Route': 'redirect' } })).toBe(route);
    });
  });

  it.each(['/v1/kv/é', '/v1/kv?prefix=日本', '/v1/kv/a b'])('says how to encode the URL %s', async (url) => {
    const connection = await RawConnection.open(front.baseUrl);
    onTestFinished(() => connection.destroy());
    connection.write(`GET ${url} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    expect(expectProblem(await connection.answer(), 'invalid_request').detail).toContain('percent-encode');
  });

  it.each([
    { path: '/v1/kv?prefix=lines', headers: { Accept: 'application/x-ndjson' } },
    { path: '/v1/batches', method: 'POST', body: '{"batches":[{"ops":[{"op":"get","key":"lines"}]}]}' },
  ])('$path keeps a value on one line', async (call) => {
    await send(front.baseUrl, { method: 'PUT', path: '/v1/kv/lines', body: text });
    const [line] = (await send(front.baseUrl, call)).body.toString().split(lineBreaks);
    expect(JSON.stringify(JSON.parse(line!))).toContain(text);
  });

  it.each([1, 1000])('a watch names its charset, and keeps a value of %i parts on one line', async (parts) => {
    const response = await fetch(`${front.baseUrl}/v1/watch`);
    const value = text.repeat(parts);
    const stored = { key: Buffer.from(text), value: Buffer.from(value), contentType: '', revision: 2, generation: 1 };
    front.node.watches.at(-1)!.sink.event({ type: 'put', ...stored }, onePartition, 'c1');
    let received = '';
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      received += chunk;
      if (received.endsWith('}\n\n')) break;
    }
    const data = received.split(lineBreaks).find((line) => line.startsWith('data: '));
    expect(JSON.parse(data!.slice('data: '.length))).toMatchObject({ key: text, value });
    expect(response.headers.get('content-type')).toBe('text/event-stream; charset=utf-8');
  });
});
