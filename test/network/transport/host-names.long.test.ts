/** Peers with host names, while DNS misbehaves. */
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { createSecureContext } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { dialTls } from '../../../src/network/sockets/dial.ts';
import { listen } from '../../../src/network/sockets/listen.ts';
import type { TcpTransport } from '../../../src/network/transport/tcp-transport.ts';
import { FakeDns } from '../sockets/fake-dns.ts';
import { warningLog } from '../sockets/pki.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, nodeA, nodeB, quickConfig, until } from './world.ts';
import { skipWithout } from '../../system.ts';

const bed = TestBed.forEachTest();
const config = { ...quickConfig, silenceTimeoutMs: 30_000 };
const named = ({ port }: TcpTransport) => [{ nodeId: nodeB, host: 'b.test', port }];
const failureOf = (node: TcpTransport): string => node.statistics()[0]?.failures[0] ?? '';

it('blames DNS for a hanging name, looks it up once, and connects when it resolves', async () => {
  const dns = FakeDns.install();
  const { logger, warnings } = warningLog();
  const [a, b] = [await bed.start(nodeA, { config, logger }), await bed.start(nodeB, { config })];
  a.setPeers(named(b));
  await until('two attempts have failed', () => warnings.length > 1);
  expect(failureOf(a)).toContain('DNS lookup of b.test got no response');
  expect(dns.lookups).toEqual(['b.test']);
  dns.set('b.test', ['127.0.0.1']);
  await until('it connects', () => a.connected(nodeB));
});

it.each(['EAI_AGAIN', 'ENOTFOUND', undefined] as const)('reconnects to the last address after %s', async (record) => {
  const dns = FakeDns.install({ 'b.test': ['127.0.0.1'] });
  const [a, b] = [await bed.start(nodeA, { config }), await bed.start(nodeB, { config })];
  a.setPeers(named(b));
  await until('it connects', () => a.connected(nodeB));
  dns.set('b.test', record);
  await b.close();
  await until('DNS is blamed', () => failureOf(a).includes('at the last known address; DNS lookup of b.test'));
  await bed.start(nodeB, { config, listen: { host: '127.0.0.1', port: b.port } });
  await until('it reconnects', () => a.connected(nodeB));
});

it('reaches a peer whose name has never resolved at the address that the peer connects from', async () => {
  FakeDns.install({ 'b.test': 'EAI_AGAIN' });
  const [a, b] = [await bed.start(nodeA, { config }), await bed.start(nodeB, { config })];
  a.setPeers(named(b));
  b.setPeers([addressOf(nodeA, a)]);
  await until('it connects', () => a.connected(nodeB));
});

it('follows a changed address, past one without a listener and one of another server', async () => {
  skipWithout('all of 127.0.0.0/8 on loopback');
  const dns = FakeDns.install({ 'b.test': ['127.0.0.3'] });
  const [a, b] = [await bed.start(nodeA, { config }), await bed.start(nodeB, { config })];
  const other = createServer((socket) => socket.destroy()).listen(b.port, '127.0.0.2');
  onTestFinished(() => void other.close());
  a.setPeers(named(b));
  await until('it has failed', () => failureOf(a) !== '');
  dns.set('b.test', ['::1', '127.0.0.2', '127.0.0.1']);
  await until('it connects', () => a.connected(nodeB));
});

it('binds to a name whose first lookup fails', async () => {
  const dns = FakeDns.install({ 'a.test': 'EAI_AGAIN' });
  const server = createServer();
  onTestFinished(() => void server.close());
  const listening = listen(server, { host: 'a.test', port: 0 });
  dns.set('a.test', ['127.0.0.1']);
  expect(await listening).toBeGreaterThan(0);
});

it.each([
  ['b.test', true],
  ['127.0.0.1', false],
])('sends %s as the TLS server name: %s', async (host, isSent) => {
  FakeDns.install({ 'b.test': ['127.0.0.1'] });
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const clientHello = new Promise<Buffer>((resolve) => server.on('connection', (peer) => peer.once('data', resolve)));
  const { port } = server.address() as AddressInfo;
  const socket = dialTls({ host, port, nodeId: nodeB }, createSecureContext(), () => undefined);
  onTestFinished(() => void (socket.destroy(), server.close()));
  expect((await clientHello).includes(host)).toBe(isSent);
});
