/** A proxy may compress a response, or end one early in a way that HTTP cannot tell from its proper end. */
import { randomBytes } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished } from 'vitest';
import { binaryPageType, encodeBinaryPage } from '../../../src/api/binary-page.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { verifiedByReader } from '../../../src/client/library-hooks.ts';
import { all } from '../support/intercepted.ts';
import { bookmark, ok, put, startStub, watched, type Script, type StubStream } from '../support/stub-node.ts';

async function start(script: Script) {
  const node = await startStub(script);
  const store = connect(node.url, { timeoutMs: 30_000 });
  onTestFinished(() => Promise.all([store.close(), node.close()]).then());
  return { node, store };
}

const first = (events: AsyncIterable<unknown>): Promise<unknown> => events[Symbol.asyncIterator]().next();

function inChunks(body: string | Buffer, headers: Record<string, string> = {}): StubStream {
  return (response) => void response.writeHead(200, { 'Flotilla-Node': 'stub', ...headers }).end(body);
}

function untilClose(body: string | Buffer, headers: Record<string, string> = {}): StubStream {
  const lines = Object.entries({ 'Flotilla-Node': 'stub', Connection: 'close', ...headers }).map(
    ([name, value]) => `${name}: ${value}\r\n`,
  );
  const head = Buffer.from(`HTTP/1.1 200 OK\r\n${lines.join('')}\r\n`);
  return ({ socket }) => void socket?.end(Buffer.concat([head, Buffer.from(body)]));
}

describe.each([
  ['with a last chunk', inChunks],
  ['by closing the connection', untilClose],
])('if a proxy ends a response %s', (_, respond) => {
  const file = gzipSync(randomBytes(300_000));

  it('a whole backup arrives unchanged, even if its reader overwrites the chunks', async () => {
    const { store } = await start(() => respond(file));
    const copies: Buffer[] = [];
    for await (const chunk of store.backup()) {
      copies.push(Buffer.from(chunk));
      chunk.fill(0);
    }
    expect(Buffer.concat(copies).equals(file)).toBe(true);
  });

  it.each([
    ['is empty', Buffer.alloc(0)],
    ['ends in its header', file.subarray(0, 1)],
    ['ends midway', file.subarray(0, 150_000)],
    ['lacks its last byte', file.subarray(0, -1)],
    ['is followed by other bytes', Buffer.concat([file, Buffer.alloc(100_000)])],
    ['is an error page', Buffer.from('<html>Bad gateway</html>')],
  ])('a backup or increment that %s fails', async (_, body) => {
    const { store } = await start(() => respond(body));
    for (const options of [{}, { since: 'position' }]) {
      await expect(all(store.backup(options))).rejects.toMatchObject({ code: 'backup_failed', retryable: true });
    }
  });

  it('a backup is not decompressed twice for a reader that verifies it', async () => {
    const { store } = await start(() => respond('any bytes'));
    expect(Buffer.concat(await all(store.backup({ ...verifiedByReader } as object))).toString()).toBe('any bytes');
  });

  it('a watch resumes before a line that lacks its end', async () => {
    const lines = [bookmark('c0'), put('k', '1', 'c1')].map((line) => JSON.stringify(line)).join('\n');
    const { store } = await start(({ headers }) =>
      headers['last-event-id'] === 'c0' ? watched([bookmark('c0'), put('k', 'again', 'c1')]) : respond(lines),
    );
    for await (const event of store.watch()) return expect(event.type === 'put' && event.text()).toBe('again');
    expect.unreachable('The watch has ended.');
  });

  const item = { key: Buffer.from('k'), value: Buffer.from('v'), contentType: '', generation: 1, revision: 7 };
  it('a scan repeats the request for a page that lacks its end', async () => {
    const page = encodeBinaryPage({}, [{ ...item, expiresAtMs: 0, ttlMs: 0, leased: false }]);
    const bodies = [page.subarray(0, -1), page];
    const { store } = await start(({ url }) =>
      url.pathname === '/v1/kv' ? respond(bodies.shift() ?? '', { 'Content-Type': binaryPageType }) : ok({}),
    );
    expect(await all(store.scan())).toMatchObject([{ key: 'k' }]);
  });
});

it('a value that ends with its connection is read again, in a format that has an end', async () => {
  const result = { status: 200, value: 'whole', revision: 7, etag: '"1-7"' };
  const { store } = await start(({ method }) =>
    untilClose(method === 'GET' ? 'who' : JSON.stringify({ succeeded: true, results: [result] })),
  );
  for (const options of [{}, { consistency: 'stale' }] as const) {
    expect((await store.get('k', options))?.text()).toBe('whole');
  }
});

it('a value in chunks need not be the JSON that its content type announces', async () => {
  const { store } = await start(() => inChunks('{', { 'Content-Type': 'application/json' }));
  expect((await store.get('k'))?.text()).toBe('{');
});

describe('compression', () => {
  const calls: Record<string, (store: Store) => Promise<unknown>> = {
    get: (store) => store.get('k'),
    set: (store) => store.set('k', 'v'),
    update: (store) => store.update('k', () => 'v'),
    batch: (store) => store.batch([{ op: 'get', key: 'k' }]),
    scan: (store) => all(store.scan()),
    watch: (store) => first(store.watch({ bookmarks: true })),
    mirror: (store) => store.mirror(''),
    backup: (store) => all(store.backup()),
    restore: (store) => store.restore(Buffer.from('backup')),
  };

  it.each(Object.keys(calls))('is declined by %s, which refuses a compressed response', async (name) => {
    const { store, node } = await start(() => inChunks(gzipSync('{}'), { 'Content-Encoding': 'gzip' }));
    await expect(calls[name]!(store)).rejects.toMatchObject({
      code: 'unexpected_answer',
      outcome: name === 'set' || name === 'restore' ? 'unknown' : 'not_applied',
      message: expect.stringMatching(/Content-Encoding: gzip.*Turn off/) as string,
    });
    for (const headers of [...node.probes, ...node.requests.map((request) => request.headers)]) {
      expect(headers['accept-encoding']).toBe('identity');
    }
  });

  it('is not what the coding identity means', async () => {
    const { store } = await start(() => inChunks('v', { 'Content-Encoding': 'Identity' }));
    expect((await store.get('k'))?.text()).toBe('v');
  });

  it.each(['get', 'watch', 'backup', 'restore'])('by a transfer coding is named in the error of %s', async (name) => {
    const node = await startStub(() => inChunks(gzipSync('{}'), { 'Transfer-Encoding': 'gzip, chunked' }));
    const store = connect(node.url, { timeoutMs: 30_000, failFast: true });
    onTestFinished(() => Promise.all([store.close(), node.close()]).then());
    await expect(calls[name]!(store)).rejects.toThrow(/Transfer-Encoding: gzip, chunked.*turn off/);
  });
});
