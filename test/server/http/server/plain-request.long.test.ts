/** Which requests bypass Node's parser, and that clients see no difference. */
import { createServer } from 'node:http';
import { Duplex } from 'node:stream';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PlainRequests } from '../../../../src/server/http/server/plain-request.ts';
import { RawConnection } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

const plain = (): PlainRequests => new PlainRequests({ headerBytesMax: 16_384 });
const get = 'GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n';
const withBody = (line: string, body: string, headers = ''): string =>
  `${line} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;

describe('a plain request', () => {
  it.each([
    ['GET /v1/kv', ''],
    ['GET /v1/kv?prefix=a', ''],
    ['POST /v1/txn', '{}'],
    ['POST /v1/txn?route=forward', '{}'],
    ['POST /v1/batch', '{}'],
    ['POST /v1/batches', '{}'],
    ['POST /v1/locks/a', '{}'],
    ['DELETE /v1/locks/a?lease=b', ''],
  ])('may be %s', (line, body) => {
    const request = plain().read(Buffer.from(withBody(line, body)));
    expect([`${request?.method} ${request?.url}`, request?.body.toString()]).toEqual([line, body]);
  });

  it('is read as Node would read it', () => {
    const text =
      'PUT /v1/kv/a%20b?ttl=5s HTTP/1.1\r\nHost: x:1\r\nContent-Type:  text/plain; a="b c" \r\ncontent-length: 3\r\n\r\nabc';
    expect(plain().read(Buffer.from(text))).toEqual({
      method: 'PUT',
      url: '/v1/kv/a%20b?ttl=5s',
      httpVersion: '1.1',
      headers: { host: 'x:1', 'content-type': 'text/plain; a="b c"', 'content-length': '3' },
      complete: true,
      body: Buffer.from('abc'),
    });
  });

  it('does not inherit the headers of the previous request', () => {
    const requests = plain();
    const headersOf = (more: string): unknown => requests.read(Buffer.from(`${get}${more}\r\n`))?.headers;
    expect(headersOf('If-None-Match: "1-1"\r\n')).toEqual({ host: 'x', 'if-none-match': '"1-1"' });
    expect(headersOf('')).toEqual({ host: 'x' });
    expect(headersOf('Transfer-Encoding: chunked\r\n'), 'left to Node').toBeUndefined();
    expect(headersOf('')).toEqual({ host: 'x' });
  });
});

describe('left to Node', () => {
  it.each([
    ['a part of a request', get],
    ['a body that is still to come', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nab'],
    ['more than one request', `${get}\r\n${get}\r\n`],
    ['a chunked body', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n'],
    ['two lengths', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na'],
    ['a length that is no number', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: +1\r\n\r\na'],
    ['a length with a comma', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1,1\r\n\r\na'],
    ['a body of a get', 'GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\na'],
    ['an expectation', 'PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\na'],
    ['a folded header', `${get}X: a\r\n b\r\n\r\n`],
    ['a space before the colon', `${get}X : a\r\n\r\n`],
    ['a line that ends in LF alone', 'GET /v1/kv/a HTTP/1.1\nHost: x\r\n\r\n'],
    ['a carriage return within a value', `${get}X: a\rb\r\n\r\n`],
    ['a control character', `${get}X: a\u0000b\r\n\r\n`],
    ['the end of the connection', `${get}Connection: close\r\n\r\n`],
    ['HTTP/1.0', 'GET /v1/kv/a HTTP/1.0\r\nHost: x\r\n\r\n'],
    ['a target with a space', 'GET /v1/kv/a b HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['a name that objects have', `${get}constructor: a\r\n\r\n`],
    ['another path', 'GET /v1/kvs HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['a scan as lines', withBody('GET /v1/kv', '', 'Accept: */*, application/x-ndjson\r\n')],
    ['a body of a scan', withBody('GET /v1/kv', 'a')],
    ['a body of a release', withBody('DELETE /v1/locks/a', 'a')],
    ['a body of a prefix delete', withBody('DELETE /v1/kv?prefix=a', 'a')],
    ['a revoke of something that is no lease id', withBody('DELETE /v1/leases/1-2/keepalive', '')],
    ['a renewal of something that is no lease id', withBody('POST /v1/leases/a/keepalive', '')],
    ['a listing of leases', withBody('GET /v1/leases', '')],
    ['a large transaction', withBody('POST /v1/txn', `{}${' '.repeat(16_384)}`)],
    ['a transaction followed by a request', `${withBody('POST /v1/txn', '{}')}${get}\r\n`],
    ['a length and chunks', withBody('POST /v1/txn', '0\r\n\r\n', 'Transfer-Encoding: chunked\r\n')],
    ['more headers than are looked at', `${get}X: ${'a'.repeat(5000)}\r\n\r\n`],
  ])('%s', (_, text) => {
    expect(plain().read(Buffer.from(text, 'latin1'))).toBeUndefined();
  });
});

describe('request smuggling', () => {
  /** The complete requests that Node's parser finds in `bytes`, and its errors. */
  async function readByNode(bytes: Buffer): Promise<readonly unknown[]> {
    const found: unknown[] = [];
    const server = createServer({ requireHostHeader: false }, (request) => {
      const { method, url, httpVersion, headers } = request;
      const chunks: Buffer[] = [];
      request.on('data', (chunk: Buffer) => chunks.push(chunk));
      request.on('end', () =>
        found.push({ method, url, httpVersion, headers, complete: true, body: Buffer.concat(chunks) }),
      );
    });
    server.on('clientError', (error) => found.push(error));
    const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
    server.emit('connection', socket);
    socket.push(bytes);
    await new Promise(setImmediate);
    socket.destroy();
    return found;
  }

  const line = fc.constantFrom(
    'POST /v1/txn',
    'POST /v1/locks/a',
    'PUT /v1/kv/a',
    'GET /v1/kv?a',
    'DELETE /v1/locks/a',
  );
  const body = fc.constantFrom('', '{}', '\r\n', '0\r\n\r\n', '2\r\n{}\r\n0\r\n\r\n', `${get}\r\n`);
  const header = fc.constantFrom(
    ...['Transfer-Encoding: chunked', 'transfer-encoding:\tidentity', 'Transfer_Encoding: chunked', 'Accept: */*'],
    ...['Content-Length: 0', 'content-length: 2', 'Content_Length: 2', 'Connection: keep-alive', 'Upgrade: h2c', 'X:'],
  );
  /** Replaces up to two characters, counted from the end, where the framing is. */
  const edit = fc.record({
    fromEnd: fc.nat(100),
    removed: fc.nat(2),
    inserted: fc.constantFrom('', '\r', '\n', '\r\n', ' ', '\t', '\0', '\v', ':', ',', '0', '1', '+', '-', '\u00a0'),
  });
  const text = fc
    .tuple(line, body, fc.array(header, { maxLength: 2 }), fc.array(edit, { maxLength: 2 }))
    .map(([start, content, headers, edits]) =>
      edits.reduce(
        (whole, { fromEnd, removed, inserted }) => {
          const at = Math.max(0, whole.length - fromEnd);
          return whole.slice(0, at) + inserted + whole.slice(at + removed);
        },
        withBody(start, content, headers.map((one) => `${one}\r\n`).join('')),
      ),
    );

  it('is impossible: Node reads all accepted bytes as the same single request, and the next one after it', async () => {
    // One parser for all, because it caches the previous headers.
    const requests = plain();
    const next = Buffer.from(`${get}\r\n`);
    let accepted = 0;
    await fc.assert(
      fc.property(text, async (sent) => {
        const bytes = Buffer.from(sent, 'latin1');
        const request = requests.read(bytes);
        if (request === undefined) return;
        accepted += 1;
        const found = await readByNode(Buffer.concat([bytes, next]));
        expect(found).toHaveLength(2);
        expect(found).toEqual(expect.arrayContaining([request, plain().read(next)]));
      }),
      { numRuns: 5000 },
    );
    expect(accepted).toBeGreaterThan(500);
  });
});

describe('any input', () => {
  const fronts: Front[] = [];
  beforeAll(async () => {
    for (const fastPath of [true, false]) fronts.push(await startFront({ limits: { fastPath } }));
  });
  afterAll(() => Promise.all(fronts.map((front) => front.close())));

  /** Status and body of each answer until one closes the connection or the last request is answered. */
  async function answersOf(front: Front, pieces: readonly string[]): Promise<readonly unknown[]> {
    const connection = await RawConnection.open(front.baseUrl);
    const answers: unknown[] = [];
    for (const piece of pieces) {
      connection.write(Buffer.from(piece, 'latin1'));
      const answer = await connection.answer();
      if (answer === undefined) break;
      // Bodies are not compared: errors contain the request id, and revisions increase.
      const { code } = answer.status >= 400 ? (JSON.parse(answer.body.toString()) as { code: string }) : { code: '' };
      const { connection: word, 'content-type': type } = answer.headers;
      answers.push([answer.status, code, word, type, answer.status === 200 && answer.headers['flotilla-revision']]);
      if (word === 'close') break;
    }
    connection.destroy();
    return answers;
  }

  const header = fc.constantFrom(
    ...['', 'Accept: */*\r\n', 'If-Match: *\r\n', 'If-None-Match: *\r\n', 'Connection: close\r\n', 'X : y\r\n'],
    ...['Host: y\r\n', 'Expect: 100-continue\r\n', 'Cookie: a=b\r\n', 'X-Request-Id: a b\r\n', 'X: \u0001\r\n'],
    ...['Connection: Keep-Alive\r\n', 'Flotilla-Timeout-Ms: x\r\n', 'Sec-Fetch-Site: cross-site\r\n', 'x: \u00e9\r\n'],
    ...['Content-Type: image/png\r\n', 'Content-Encoding: gzip\r\n', 'Idempotency-Key: \r\n'],
  );
  const target = fc.constantFrom(
    ...['/v1/kv/a', '/v1/kv/', '/v1/kv/%41?ttl=1', '/v1/kv/%zz', '/v1/kv/a?x=1', '/v1/kv/a#b'],
    ...['/v1/kv?prefix=b', '/v1/kv?limit=x', '/v1/kv?prefix=b#c', '/v1/txn', '/v1/txn?x=1', '/v1/txn/', '/v1/txn#b'],
    ...['/v1/batch', '/v1/batches', '/v1/locks/', '/v1/locks/a', '/v1/locks/%zz', '/v1/locks/a#b'],
  );
  const request = fc
    .record({
      method: fc.constantFrom('GET', 'PUT', 'DELETE', 'POST'),
      target,
      version: fc.constantFrom('HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.0'),
      headers: fc.array(header, { maxLength: 2 }),
      content: fc.constantFrom('ab', '', '{}', '{"then":[{"op":"get","key":"b"}]}', '{"ops":[{"op":"get","key":"b"}]}'),
    })
    .map(({ method, target: to, version, headers, content }) => {
      const body =
        method === 'PUT' || method === 'POST' ? [`Content-Length: ${content.length}\r\n`, content] : ['', ''];
      return `${method} ${to} ${version}\r\nHost: x\r\n${headers.join('')}${body[0]}\r\n${body[1]}`;
    });

  it('gets the same response with and without the fast path', async () => {
    await fc.assert(
      fc.property(fc.array(request, { minLength: 1, maxLength: 4 }), async (pieces) => {
        const [direct, express] = await Promise.all(fronts.map((front) => answersOf(front, pieces)));
        expect(direct).toEqual(express);
      }),
      { numRuns: 600 },
    );
  });
});
