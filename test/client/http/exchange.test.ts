/** When the client reuses a connection, and what it writes, against a server that sends raw bytes. */
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import nodeTls, { createServer as createTlsServer, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { HttpAttempt } from '../../../src/client/http/attempt.ts';
import type { HttpRequest } from '../../../src/client/http/exchange.ts';
import { HttpExchanger } from '../../../src/client/http/exchanger.ts';
import { openLines } from '../../../src/client/http/stream-exchange.ts';
import { createTransport } from '../../../src/client/http/tls.ts';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';

const ca = await createCa();
const certificate = await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['localhost'] });

/** `respond` is called for each read that starts a request. */
async function started(respond: (socket: Socket, path: string) => void, { tls = false } = {}) {
  const sockets: Socket[] = [];
  const received: string[] = [];
  const serve = (socket: Socket): void => {
    sockets.push(socket.on('error', () => undefined));
    socket.on('data', (chunk: Buffer) => {
      const text = chunk.toString('latin1');
      const path = /^[A-Z]+ (\S+) HTTP/.exec(text)?.[1];
      received.push(text);
      if (path !== undefined) respond(socket, path);
    });
  };
  const server = tls ? createTlsServer(certificate, serve) : createServer(serve);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const node = tls ? `https://localhost:${port}` : `http://127.0.0.1:${port}`;
  const exchanger = new HttpExchanger(4, createTransport(tls, [ca.cert]));
  onTestFinished(() => {
    exchanger.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const defaults = { method: 'GET', node, headers: {}, body: undefined, timeoutMs: 30_000, connectTimeoutMs: 30_000 };
  const send = (path: string, more: Partial<HttpRequest> = {}) =>
    exchanger.send({ ...defaults, path, unqueued: true, ...more });
  return { send, sockets, received, node, port, exchanger };
}

const echo = (path: string, headers = '', version = '1.1'): string =>
  `HTTP/${version} 200 OK\r\n${headers}Content-Length: ${path.length}\r\n\r\n${path}`;
const answer = (body: string) => ({ type: 'answer', status: 200, body: Buffer.from(body) });

it.each([
  ['a plain response', 1, echo('/a')],
  ['an interim response', 1, `HTTP/1.1 103 Early Hints\r\n\r\n${echo('/a')}`],
  ['chunks', 1, 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n/\r\n1\r\na\r\n0\r\n\r\n'],
  ['a keep-alive timeout of 10 s', 1, echo('/a', 'Keep-Alive: timeout=10\r\n')],
  ['a keep-alive timeout of 1 s', 2, echo('/a', 'Keep-Alive: timeout=1\r\n')],
  ['Connection: close', 2, echo('/a', 'Connection: Close\r\n')],
  ['Proxy-Connection: close', 2, echo('/a', 'Proxy-Connection: close\r\n')],
  ['an empty line after the body', 1, `${echo('/a')}\r\n`],
  ['HTTP/1.0 with keep-alive', 1, echo('/a', 'Connection: Keep-Alive\r\n', '1.0')],
  ['HTTP/1.0', 2, echo('/a', '', '1.0')],
])('after %s, two requests have used %i connections', async (_name, connections, response) => {
  const { send, sockets } = await started((socket) => socket.write(response));
  expect([await send('/a'), await send('/a')]).toMatchObject([answer('/a'), answer('/a')]);
  expect(sockets).toHaveLength(connections);
});

it('takes the end of the connection as the end of a body only if the body has no length', async () => {
  const { send } = await started((socket, path) =>
    socket.end(path === '/torn' ? echo(path).slice(0, -1) : 'HTTP/1.1 200 OK\r\n\r\nall'),
  );
  expect(await send('/whole')).toMatchObject(answer('all'));
  expect(await send('/torn')).toMatchObject({ reason: 'connection lost', neverSent: false });
});

it('does not give a late response to the next request', async () => {
  let late = '';
  const { send, sockets } = await started((socket, path) => {
    if (path === '/slow') late = echo(path);
    else socket.write((socket === sockets[0] ? late : '') + echo(path));
  });
  await send('/first');
  expect(await send('/slow', { timeoutMs: 50 })).toMatchObject({ timedOut: true, wasSilent: true, neverSent: false });
  expect(await send('/next')).toMatchObject(answer('/next'));
});

it('closes a connection with surplus bytes, whether they come with the response or later', async () => {
  const { send, sockets } = await started((socket, path) => socket.write(echo(path).repeat(path === '/twice' ? 2 : 1)));
  expect(await send('/twice')).toMatchObject({ reason: 'invalid HTTP response', neverSent: false });
  expect(await send('/a')).toMatchObject(answer('/a'));
  sockets[1]!.write(echo('/unasked'));
  await once(sockets[1]!, 'close');
  expect(await send('/b')).toMatchObject(answer('/b'));
});

it('does not reuse a connection whose request was refused before all of it was written', async () => {
  const { send, sockets } = await started((socket, path) => socket.pause().write(echo(path)));
  expect(await send('/large', { method: 'PUT', body: Buffer.alloc(64 << 20) })).toMatchObject(answer('/large'));
  expect(await send('/next', { timeoutMs: 5000 })).toMatchObject(answer('/next'));
  expect(sockets).toHaveLength(2);
});

it.each([
  { path: '/a HTTP/1.1\r\nX: y' },
  { path: '/a b' },
  { path: '/\u010a' },
  { headers: { 'If-Match': 'a\r\nX: y' } },
  { headers: { 'If-Match': 'a\u010aX: y' } },
  { headers: { 'If-Match': 'a\0' } },
  { headers: { Accept: '*/*', 'If-Match': 'a\nX: y' } },
  { headers: { 'If-Match': 'a\rX: y', Accept: '*/*' } },
  { path: '/a\nb' },
])('sends nothing for %j', async (request) => {
  const { send, sockets } = await started((socket, path) => socket.write(echo(path)));
  expect(await send('/a', request)).toMatchObject({ type: 'failure', neverSent: true });
  expect(sockets).toEqual([]);
});

it('opens no stream for a header with a line break', async () => {
  const dial = () => expect.unreachable('A connection was opened.');
  const request = { method: 'GET', node: 'http://127.0.0.1:1', path: '/a', headers: { 'Last-Event-ID': 'a\r\nX: y' } };
  const limits = { body: undefined, timeoutMs: 30_000, connectTimeoutMs: 30_000 };
  expect(await openLines({ ...request, ...limits }, dial, new AbortController().signal)).toMatchObject({
    neverSent: true,
  });
});

it('writes the prefix, the host, Latin-1 headers and the length of an empty value', async () => {
  const { send, received, node, port } = await started((socket, path) => socket.write(echo(path)));
  await send('/a/../b', { node: `${node}/kv`, method: 'PUT', headers: { A: 'caf\xe9' }, body: Buffer.alloc(0) });
  expect(received).toEqual([
    `PUT /kv/a/../b HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nA: caf\xe9\r\nContent-Length: 0\r\n` +
      'Accept-Encoding: identity\r\n\r\n',
  ]);
});

it('reports a request as never sent only if the store was closed before its first write', async () => {
  const before = await started((socket, path) => socket.write(echo(path)));
  await before.send('/first');
  const unsent = before.send('/second');
  before.exchanger.close();
  expect(await unsent).toMatchObject({ reason: 'the store was closed', neverSent: true });
  await once(before.sockets[0]!, 'close');
  expect(before.received).toHaveLength(1);

  const after = await started(() => after.exchanger.close());
  expect(await after.send('/a')).toMatchObject({ reason: 'the store was closed', neverSent: false });
});

it('counts a request as sent if it fails during its first write', async () => {
  const attempt = new HttpAttempt({} as HttpRequest, { host: '127.0.0.1', isReused: true, destroy: () => undefined });
  const failure = await new Promise((resolve) => {
    attempt.start({ connecting: false } as Socket, () => resolve(attempt.failure(new Error('The write failed.'))));
  });
  expect(failure).toMatchObject({ neverSent: false });
});

it('passes on each line as it arrives, even if a chunk ends within a character', async () => {
  const head = 'HTTP/1.1 200 OK\r\nFlotilla-Node: n1\r\nTransfer-Encoding: chunked\r\n\r\n';
  const { send, sockets } = await started((socket) => socket.write(`${head}3\r\na\n\xc3\r\n`, 'latin1'));
  const lines: string[] = [];
  const onLine = (line: string): void => {
    if (lines.push(line) === 1) sockets[0]!.write('2\r\n\xa9\n\r\n0\r\n\r\n', 'latin1');
  };
  expect(await send('/a', { onLine })).toMatchObject(answer(''));
  expect(lines).toEqual(['a', 'é']);
});

it('names the host in the TLS handshake, and resumes the session on the next connection', async () => {
  const handshakes: unknown[] = [];
  const respond = (socket: Socket, path: string): void => {
    const secure = socket as TLSSocket & { readonly servername: string };
    handshakes.push([secure.servername, secure.isSessionReused()]);
    socket.write(echo(path, 'Connection: close\r\n'));
  };
  const { send } = await started(respond, { tls: true });
  expect([await send('/a'), await send('/b')]).toMatchObject([answer('/a'), answer('/b')]);
  expect(handshakes).toEqual([
    ['localhost', false],
    ['localhost', true],
  ]);
});

it('checks the host of a certificate itself under Bun, which checks only the CA', async () => {
  const { connect } = nodeTls;
  const connectLikeBun = (options: ConnectionOptions) => connect({ ...options, checkServerIdentity: () => undefined });
  const spy = vi.spyOn(nodeTls, 'connect').mockImplementation(connectLikeBun as typeof connect);
  process.versions['bun'] = '1';
  onTestFinished(() => {
    spy.mockRestore();
    delete process.versions['bun'];
  });
  const { send, port, received } = await started((socket, path) => socket.write(echo(path)), { tls: true });
  const sendToOtherName = () => send('/a', { node: `https://127.0.0.1:${port}` });
  expect(await sendToOtherName()).toMatchObject({ tlsFailed: true, neverSent: true });
  // A resumed session would skip the check.
  expect(await sendToOtherName()).toMatchObject({ tlsFailed: true, neverSent: true });
  expect(received).toEqual([]);
  expect(await send('/b')).toMatchObject(answer('/b'));
});

it('does not reuse a connection after a 204 that announced a body, which may still come', async () => {
  const { send, sockets } = await started((socket) => socket.write('HTTP/1.1 204 OK\r\nContent-Length: 1\r\n\r\n'));
  expect([await send('/a'), await send('/a')]).toMatchObject([{ status: 204 }, { status: 204 }]);
  expect(sockets).toHaveLength(2);
});

it.each([
  ['this cluster', 200, 'Flotilla-Node: n1\r\nFlotilla-Cluster: ours\r\n', ['a']],
  ['another cluster', 200, 'Flotilla-Node: n1\r\nFlotilla-Cluster: other\r\n', []],
  ['a node without a cluster', 200, 'Flotilla-Node: n1\r\n', []],
  ['a server that is no node', 200, 'Flotilla-Cluster: ours\r\n', []],
  ['an error', 503, 'Flotilla-Node: n1\r\nFlotilla-Cluster: ours\r\n', []],
])('from %s, it passes on only the lines that are results', async (_name, status, headers, expected) => {
  const { send } = await started((socket) => socket.write(echo('a\n', headers).replace('200', String(status))));
  const lines: string[] = [];
  const response = await send('/a', { headers: { 'Flotilla-Cluster': 'ours' }, onLine: (line) => lines.push(line) });
  expect(lines).toEqual(expected);
  expect(response).toMatchObject({ status, body: Buffer.from(expected.length === 0 ? 'a\n' : '') });
});

it('abandons only the abandonable requests to that node whose response has not begun', async () => {
  const held: Socket[] = [];
  const head = 'HTTP/1.1 200 OK\r\nFlotilla-Node: n1\r\nContent-Length: 3\r\n\r\na\n';
  const { send, exchanger, node } = await started((socket, path) => {
    held.push(socket);
    if (path === '/begun') socket.write(head);
  });
  const lines: string[] = [];
  const results = Promise.all([
    send('/silent', { abandonable: true }),
    send('/begun', { abandonable: true, onLine: (line) => lines.push(line) }),
    send('/once'),
    send('/other', { abandonable: true, node: `${node}/other` }),
  ]);
  await expect.poll(() => [held.length, lines.length]).toEqual([4, 1]);
  exchanger.abandon(node);
  for (const socket of held) socket.write(socket.bytesWritten > 0 ? '\n' : echo('/a'));
  const abandoned = { abandoned: true, timedOut: true, neverSent: false };
  expect(await results).toMatchObject([abandoned, answer(''), answer('/a'), answer('/a')]);
});

it('gives back its place among the connections after a response, a failure and a request that cannot be sent', async () => {
  const { send, exchanger, node } = await started((socket, path) =>
    path === '/fails' ? socket.destroy() : socket.write(echo(path)),
  );
  const { connections } = exchanger;
  for (let count = 1; count < connections.perNode; count += 1) connections.maybeTake(node);
  for (const path of ['/a', '/fails', '/a b']) {
    expect(connections.maybeTake(node)).toBe(true);
    await send('/unqueued');
    expect(connections.isAnyFree(node)).toBe(false);
    await send(path, { unqueued: undefined });
    await expect.poll(() => connections.isAnyFree(node)).toBe(true);
  }
});

it('ends the session with the last connection, and sends nothing after it was closed', async () => {
  const { send, exchanger, node, sockets } = await started((socket, path) => socket.write(echo(path)));
  await Promise.all([send('/a'), send('/b')]);
  const session = exchanger.pooled.sessionWith(node);
  sockets[0]!.write('unasked');
  await once(sockets[0]!, 'close');
  expect(exchanger.pooled.sessionWith(node)).toBe(session);
  sockets[1]!.end();
  await expect.poll(() => exchanger.pooled.sessionWith(node)).toBeUndefined();
  exchanger.close();
  expect(await send('/c')).toMatchObject({ reason: 'the store was closed', neverSent: true });
  expect(sockets).toHaveLength(2);
});

it('ends the session as soon as it closes the last connection, before the socket reports that', async () => {
  const { send, exchanger, node } = await started((socket, path) => socket.write(echo(path)));
  await send('/a');
  exchanger.pooled.discardIdle(Infinity);
  expect(exchanger.pooled.sessionWith(node)).toBeUndefined();
});

it('an upload has had no effect until the server asks for its body', async () => {
  const { send, sockets, received } = await started((socket, path) =>
    path === '/unasked' ? socket.destroy() : socket.write('HTTP/1.1 100 Continue\r\n\r\n'),
  );
  const request = () => ({ method: 'POST', headers: { Expect: '100-continue' }, upload: Readable.from(['body']) });
  const unasked = request();
  expect(await send('/unasked', unasked)).toMatchObject({ type: 'failure', noEffect: true });
  expect(unasked.upload.readableDidRead).toBe(false);
  const asked = send('/asked', request());
  await expect.poll(() => received.join('')).toContain('body');
  sockets[1]!.destroy();
  expect(await asked).toMatchObject({ type: 'failure', neverSent: false, noEffect: false });
});
