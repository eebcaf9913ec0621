/** The client reads every response that it accepts as Node's parser does, however the bytes are split. */
import { maxHeaderSize, request, type IncomingHttpHeaders } from 'node:http';
import { Duplex } from 'node:stream';
import { expect, it } from 'vitest';
import { ResponseParser } from '../../../src/client/http/response-parser.ts';
import type { Random } from '../../tools/simulator/random.ts';
import { seededRandom } from '../../seed.ts';

interface Read {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** The server closes the connection after `text`. `cuts` are the offsets at which a read ends. */
function readByClient(method: string, text: string, cuts: readonly number[] = []): Read | undefined {
  let [head, body, progress] = [{ status: 0, headers: {} }, '', 'more'];
  const parser = new ResponseParser(method, {
    onHead: (status, headers) => (head = { status, headers }),
    onBody: (bytes) => (body += bytes.toString('latin1')),
  });
  let from = 0;
  for (const to of [...cuts, text.length]) {
    const bytes = Buffer.from(text.slice(from, to), 'latin1');
    progress = parser.read(bytes);
    // The client reuses its read buffer.
    bytes.fill(0);
    from = to;
  }
  return progress === 'done' || parser.endsAtClose ? { ...head, body } : undefined;
}

function readByNode(method: string, text: string): Promise<Read | undefined> {
  const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  return new Promise((resolve) => {
    const outgoing = request({ method, createConnection: () => socket }, (incoming) => {
      let body = '';
      incoming.setEncoding('latin1').on('data', (chunk: string) => (body += chunk));
      incoming.on('error', () => resolve(undefined));
      incoming.on('end', () => resolve({ status: incoming.statusCode!, headers: { ...incoming.headers }, body }));
    });
    outgoing.on('error', () => resolve(undefined)).end();
    outgoing.on('socket', () => {
      socket.push(Buffer.from(text, 'latin1'));
      socket.push(null);
    });
  });
}

const names = [
  ...['Flotilla-Node', 'flotilla-node', 'ETag', 'Content-Type', 'Location', 'Retry-After', 'Set-Cookie', 'Cookie'],
  ...['Age', 'Authorization', 'Expires', 'From', 'Host', 'If-Modified-Since', 'If-Unmodified-Since', 'Last-Modified'],
  ...['Max-Forwards', 'Proxy-Authorization', 'Referer', 'Server', 'User-Agent', 'Date', 'Keep-Alive', 'Upgrade'],
  ...['constructor', '__proto__', '7', "x!#$%&'*+.^_`|~"],
];
const values = ['', 'n1', '"1-7"', 'a, b', 'a:b', 'a \t b', '\xa0caf\xe9\xa0', 'timeout=5', 'h2'];
const blanks = ['', ' ', ' ', ' ', '\t', ' \t '];
const bodies = ['x', '{"a":1}\n', '\r\n', '0\r\n\r\n', 'HTTP/1.1 200 OK\r\n\r\n', '\0\xff', 'y'.repeat(300)];

function validResponse(random: Random, method: string): string {
  const some = (max: number, make: () => string): string[] => Array.from({ length: random.whole(0, max) }, make);
  const zeros = (): string => '0'.repeat(random.pick([0, 0, 2, 20]));
  const spaces = (): string => random.pick(['', '', ' ', '  ']);
  const emptyLines = (): string => random.pick(['', '', '', '\r\n', '\n', '\r\n\r\n']);
  const few = [random.pick(names), random.pick(names), random.pick(names)];
  const header = (): string =>
    `${random.pick(few)}:${random.pick(blanks)}${random.pick(values)}${random.pick(blanks)}\r\n`;
  const interim = some(2, () => `HTTP/1.1 ${random.pick([100, 102, 103])} Wait\r\n${some(1, header).join('')}\r\n`);
  const status = random.pick([200, 200, 200, 204, 205, 304, 307, 404, 503]);
  const parts = some(3, () => random.pick(bodies));
  const framing = random.pick(['length', 'chunked', 'close']);
  const lines = some(5, header);
  let body = parts.join('');
  if (random.chance(0.4)) lines.push(`Connection: ${random.pick(['close', 'keep-alive', 'Upgrade, Keep-Alive'])}\r\n`);
  if (framing === 'length') lines.push(`Content-Length: ${zeros()}${body.length}${spaces()}\r\n`);
  if (framing === 'chunked') {
    const extension = (): string => random.pick(['', '', '', ';a', ';a=', ';a=b;c', ';a="b; \\"c"']);
    lines.push(`${random.pick(['Transfer-Encoding: chunked', 'transfer-encoding:\tChunked'])}${spaces()}\r\n`);
    body = parts.map((part) => `${zeros()}${part.length.toString(16)}${extension()}\r\n${part}\r\n`).join('');
    body += `${random.pick(['0', '000'])}${extension()}\r\n${some(2, header).join('')}\r\n`;
  }
  if (framing === 'close' && random.chance(0.2)) lines.push('Transfer-Encoding: identity\r\n');
  const version = framing !== 'chunked' && random.chance(0.2) ? '1.0' : '1.1';
  const statusLine = `HTTP/${version} ${status}${random.pick([' OK', ' ', '', ' Tr\xe8s bien'])}\r\n`;
  const hasBody = method !== 'HEAD' && status !== 204 && status !== 304;
  const head = `${emptyLines()}${statusLine}${random.shuffle(lines).join('')}\r\n`;
  return `${random.chance(0.3) ? interim.join('') : ''}${head}${hasBody ? body : ''}${emptyLines()}`;
}

const strays = ['\r', '\n', '\r\n', ' ', '\t', '\0', '\x7f', '\xff', ':', ';', ',', '"', '=', '0', '1', 'f', '+', '-'];
const strayLines = [
  ...['Content-Length: 0', 'Content-Length: 1', 'Content-Length: 1, 1', 'Content-Length:', 'Content-Length: 1\t'],
  ...['Transfer-Encoding: chunked', 'Transfer-Encoding: gzip', 'Transfer-Encoding: chunked\t', 'Transfer-Encoding:'],
  ...['Connection: close', 'Connection: upgrade', 'Proxy-Connection: close', 'Upgrade: h2', ' folded', ''],
  ...['HTTP/1.1 101 Switching', 'HTTP/1.1 200 OK', `Large: ${'x'.repeat(maxHeaderSize)}`],
];

function mutated(random: Random, text: string): string {
  const at = random.whole(0, text.length);
  const lineAt = text.lastIndexOf('\n', at) + 1;
  return random.pick([
    () => text.slice(0, at) + random.pick(strays) + text.slice(at + random.whole(0, 1)),
    () => text.slice(0, at) + text.slice(at + random.whole(1, 3)),
    () => `${text.slice(0, lineAt)}${random.pick(strayLines)}\r\n${text.slice(lineAt)}`,
    () => (random.chance(0.5) ? text.slice(0, at) : text + random.pick(bodies)),
  ])();
}

it('accepts valid responses, and agrees with Node.js on every mutated one that it accepts', async () => {
  const random = seededRandom('responses');
  const runs = Number(process.env['FUZZ_REQUESTS'] ?? 4000);
  const mutants = { accepted: 0, refused: 0 };
  for (let run = 0; run < runs; run += 1) {
    const method = random.pick(['GET', 'GET', 'PUT', 'HEAD']);
    const mutations = random.pick([0, 1, 1, 2]);
    let text = validResponse(random, method);
    for (let count = 0; count < mutations; count += 1) text = mutated(random, text);
    const read = readByClient(method, text);
    const story = `${method} ${JSON.stringify(text)}`;
    if (mutations > 0) mutants[read === undefined ? 'refused' : 'accepted'] += 1;
    else expect(read, story).toBeDefined();
    if (read !== undefined) expect(JSON.stringify(read), story).toBe(JSON.stringify(await readByNode(method, text)));
    const chance = text.length > 2000 ? 0.001 : random.pick([0.02, 0.2, 1]);
    const cuts = Array.from(text, (_, at) => at).filter(() => random.chance(chance));
    expect(JSON.stringify(readByClient(method, text, cuts)), story).toBe(JSON.stringify(read));
  }
  expect(Math.min(mutants.accepted, mutants.refused)).toBeGreaterThan(runs / 10);
});

const ok = 'HTTP/1.1 200 OK\r\n';
const chunked = `${ok}Transfer-Encoding: chunked\r\n\r\n`;

it.each([
  ['another protocol', 'SSH-2.0'],
  ['a bare line feed', `${ok}A: b\n`],
  ['a folded line', `${ok}A: b\r\n c\r\n\r\n`],
  ['two equal lengths', `${ok}Content-Length: 1\r\nContent-Length: 1\r\n\r\n`],
  ['a length and a coding', `${ok}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`],
  ['another coding', `${ok}Transfer-Encoding: gzip, chunked\r\n\r\n`],
  ['a 204 with a body', 'HTTP/1.1 204 No Content\r\nContent-Length: 1\r\n\r\na'],
  ['a tab after the coding', `${ok}Transfer-Encoding: chunked\t\r\n\r\n`],
  ['chunks in HTTP/1.0', 'HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n'],
  ['a length that no number holds exactly', `${ok}Content-Length: ${'9'.repeat(16)}\r\n\r\n`],
  ['such a chunk size', `${chunked}${'f'.repeat(14)}\r\n`],
  ['endless empty lines', '\r\n'.repeat(maxHeaderSize)],
  ['a change of protocol', 'HTTP/1.1 101 Switching Protocols\r\n\r\n'],
  ['an interim response that closes', 'HTTP/1.1 102 Wait\r\nProxy-Connection: close\r\n\r\n'],
  ['surplus bytes', `${ok}Content-Length: 1\r\n\r\nab`],
  ['a chunk that is too long', `${chunked}1\r\nab\r\n`],
  ['an endless head', `${ok}A: ${'x'.repeat(maxHeaderSize)}`],
  ['too many headers', `${ok}${'a:\r\n'.repeat(1001)}\r\n`],
  ['endless interim responses', 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(maxHeaderSize / 16)],
  ['an endless chunk extension', `${chunked}1;${'x'.repeat(maxHeaderSize)}`],
  ['endless trailers', `${chunked}0\r\n${'A: b\r\n'.repeat(maxHeaderSize / 4)}`],
])('refuses %s without waiting for more', (_name, text) => {
  const parser = new ResponseParser('GET', { onHead: () => undefined, onBody: () => undefined });
  expect(parser.read(Buffer.from(text))).toBe('invalid');
});
