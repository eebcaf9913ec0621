/** When the client reuses a connection, and what it writes, against a server that sends raw bytes. */
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import type { HttpRequest } from '../../src/client/http/exchange.ts';
import { HttpExchanger } from '../../src/client/http/exchanger.ts';
import { createTransport } from '../../src/client/http/tls.ts';
import { createCa, issueNodeCertificate } from '../../src/network/pki/certificates.ts';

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
])('sends nothing for %j', async (request) => {
  const { send, sockets } = await started((socket, path) => socket.write(echo(path)));
  expect(await send('/a', request)).toMatchObject({ type: 'failure', neverSent: true });
  expect(sockets).toEqual([]);
});

it('writes the prefix, the host, Latin-1 headers and the length of an empty value', async () => {
  const { send, received, node, port } = await started((socket, path) => socket.write(echo(path)));
  await send('/a/../b', { node: `${node}/kv`, method: 'PUT', headers: { A: 'caf\xe9' }, body: Buffer.alloc(0) });
  expect(received).toEqual([
    `PUT /kv/a/../b HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nA: caf\xe9\r\nContent-Length: 0\r\nConnection: keep-alive\r\n\r\n`,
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
