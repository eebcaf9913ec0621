/** Which requests bypass Node's parser, and that clients see no difference. */
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PlainRequests } from '../../../../src/server/http/server/plain-request.ts';
import { RawConnection } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

const plain = (): PlainRequests => new PlainRequests({ headerBytesMax: 16_384 });
const get = 'GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n';

describe('a plain request', () => {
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
    ['another path', 'GET /v1/kv HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['more headers than are looked at', `${get}X: ${'a'.repeat(5000)}\r\n\r\n`],
  ])('%s', (_, text) => {
    expect(plain().read(Buffer.from(text, 'latin1'))).toBeUndefined();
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
  );
  const target = fc.constantFrom('/v1/kv/a', '/v1/kv/', '/v1/kv/%41?ttl=1', '/v1/kv/%zz', '/v1/kv/a?x=1', '/v1/kv/a#b');
  const request = fc
    .record({
      method: fc.constantFrom('GET', 'PUT', 'DELETE', 'POST'),
      target,
      version: fc.constantFrom('HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.0'),
      headers: fc.array(header, { maxLength: 2 }),
    })
    .map(({ method, target: to, version, headers }) => {
      const body = method === 'PUT' ? ['Content-Length: 2\r\n', 'ab'] : ['', ''];
      return `${method} ${to} ${version}\r\nHost: x\r\n${headers.join('')}${body[0]}\r\n${body[1]}`;
    });

  it('gets the same response with and without the fast path', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(request, { minLength: 1, maxLength: 4 }), async (pieces) => {
        const [direct, express] = await Promise.all(fronts.map((front) => answersOf(front, pieces)));
        expect(direct).toEqual(express);
      }),
      { numRuns: 300 },
    );
  });
});
