/** What common HTTP clients do by default must neither lose nor garble data. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { onePartition } from './fake-node.ts';
import { RawConnection, send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

/** Python's `splitlines`, which requests and httpx use on streams, ends a line at each of these. */
const lineBreaks = /[\n\r\u0085\u2028\u2029]/;
const text = 'Å\u0085日\u2028本\u2029😀';

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath } });
  });
  afterAll(() => front.close());

  it.each([
    ['PUT', '/v1/kv/k', text],
    ['PUT', '/v1/kv64/aw', text],
    ['DELETE', '/v1/kv/k', ''],
    ['POST', '/v1/txn', '{"then":[{"op":"put","key":"k","value":"v"}]}'],
  ])('%s %s forwards a streamed body, unless it asks for a redirect', async (method, path, body) => {
    const routeOf = async (headers: Record<string, string>, query = '') => {
      front.node.seen.length = 0;
      await send(front.baseUrl, { method, path: path + query, headers, body });
      return front.node.seen.at(-1)?.options.route;
    };
    const streamed = { 'Transfer-Encoding': 'chunked' };
    expect(await routeOf(streamed)).toBe('forward');
    expect(await routeOf({})).toBe('redirect');
    expect(await routeOf({ ...streamed, 'Flotilla-Route': 'redirect' })).toBe('redirect');
    expect(await routeOf(streamed, '?route=redirect')).toBe('redirect');
  });

  it.each<[string, string, Record<string, string>, string]>([
    ['PUT', '/v1/kv/k', { 'User-Agent': 'Python-urllib/3.11', 'Accept-Encoding': 'identity' }, 'forward'],
    ['GET', '/v1/kv/k', { 'User-Agent': 'Python-urllib/3.11', 'Accept-Encoding': 'identity' }, 'redirect'],
    ['GET', '/v1/kv/k', { 'Accept-Encoding': 'identity' }, 'forward'],
    ['PUT', '/v1/kv/k', { 'Accept-Encoding': 'gzip' }, 'forward'],
    ['PUT', '/v1/kv/k', { 'User-Agent': 'Java/17.0.15' }, 'forward'],
    ['GET', '/v1/kv/k', { 'User-Agent': 'Java/17.0.15' }, 'redirect'],
    ['GET', '/v1/kv/k', { 'User-Agent': 'python-httpx/0.28.1' }, 'forward'],
    ['DELETE', '/v1/kv/k', { 'User-Agent': 'Java-http-client/17.0.15' }, 'forward'],
    ['PUT', '/v1/kv/k', { 'User-Agent': 'Go-http-client/1.1', 'Accept-Encoding': 'gzip' }, 'redirect'],
    ['PUT', '/v1/kv/k', { 'User-Agent': 'Wget/1.21', 'Accept-Encoding': 'identity' }, 'redirect'],
    ['PUT', '/v1/kv/a/../b', {}, 'forward'],
    ['PUT', '/v1/kv/a/.?ttl=1h', {}, 'forward'],
    ['PUT', '/v1/kv/a/.b/...', {}, 'redirect'],
  ])('%s %s with %j gets a %s, unless it asks for a redirect', async (method, path, headers, route) => {
    await send(front.baseUrl, { method, path, headers });
    await send(front.baseUrl, { method, path, headers: { ...headers, 'Flotilla-Route': 'redirect' } });
    expect(front.node.seen.slice(-2).map(({ options }) => options.route)).toEqual([route, 'redirect']);
  });

  it.each<[agent: string, forwarded: string]>([
    ['Ruby', 'GET DELETE PUT POST'],
    ['Faraday v1.1.0', 'GET DELETE PUT POST'],
    ['excon/0.88.0', 'GET DELETE PUT POST'],
    ['http.rb/5.1.1', 'GET DELETE PUT POST'],
    ['Mojolicious (Perl)', 'GET DELETE PUT POST'],
    ['HTTPie/3.2.1', 'GET DELETE PUT POST'],
    ['ReactorNetty/1.1.13', 'GET DELETE PUT POST'],
    ['libwww-perl/6.68', 'DELETE PUT POST'],
    ['lwp-request/6.68 libwww-perl/6.68', 'DELETE PUT POST'],
    ['HTTP-Tiny/0.080', 'DELETE PUT POST'],
    ['rest-client/2.1.0 (linux-gnu x86_64) ruby/3.1.2p20', 'DELETE PUT POST'],
    ['Python-httplib2/0.22.0 (gzip)', 'DELETE PUT POST'],
    ['okhttp/3.13.1', 'DELETE PUT POST'],
    ['okhttp/4.5.0', 'DELETE PUT POST'],
    ['Apache-HttpClient/4.5.14 (Java/17.0.15)', 'DELETE PUT POST'],
    ['Dart/3.5 (dart:io)', 'DELETE PUT POST'],
    ['Ktor client', 'DELETE PUT POST'],
    ['ktor-client', 'DELETE PUT POST'],
    ['Python/3.11 aiohttp/3.8.4', 'PUT POST'],
    ['Python/3.13 aiohttp/3.12.13', 'PUT POST'],
    ['Python/3.11 aiohttp/3.14.3', ''],
    ['okhttp/4.6.0', ''],
    ['okhttp/4.12.0', ''],
    ['okhttp/5.1.0', ''],
    ['Apache-HttpClient/5.2.1 (Java/17.0.15)', ''],
    ['python-requests/2.34.2', ''],
    ['python-urllib3/2.8.0', ''],
    ['GuzzleHttp/7', ''],
    ['axios/1.23.0', ''],
    ['got (https://github.com/sindresorhus/got)', ''],
    ['node', ''],
    ['curl/7.88.1', ''],
    ['RubyMine', ''],
  ])('%s is forwarded with the methods "%s"', async (agent, forwarded) => {
    const methods: string[] = [];
    for (const call of [
      { method: 'GET', path: '/v1/kv/k' },
      { method: 'DELETE', path: '/v1/kv/k' },
      { method: 'PUT', path: '/v1/kv/k', body: text },
      { method: 'POST', path: '/v1/txn', body: '{"then":[{"op":"put","key":"k","value":"v"}]}' },
    ]) {
      await send(front.baseUrl, { ...call, headers: { 'User-Agent': agent } });
      if (front.node.seen.at(-1)?.options.route === 'forward') methods.push(call.method);
    }
    expect(methods.join(' ')).toBe(forwarded);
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
    const stored = { key: Buffer.from(text), value: Buffer.from(value), contentType: '', revision: 2, incarnation: 1 };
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
