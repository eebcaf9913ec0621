/** The proxy between nodes must inject the requested faults, and no others. */
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { once } from 'node:events';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Links } from '../tools/chaos/links.ts';
import { PeerProxy } from '../tools/chaos/proxy.ts';
import { encodeHello, helloBytes } from '../../src/network/transport/hello.ts';
import { frameOverheadBytes, FrameType, sealFrame } from '../../src/network/transport/wire.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';

let links: Links;
let proxy: PeerProxy;
let node: Server;
let port: number;
/** The bytes and connections that reached the node behind the proxy. */
let arrived: Buffer[];
let sockets: Socket[];
const dialed: Socket[] = [];

beforeEach(async () => {
  arrived = [];
  sockets = [];
  node = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => undefined);
    socket.on('data', (bytes: Buffer) => arrived.push(bytes));
  });
  node.listen(0, '127.0.0.1');
  await once(node, 'listening');
  links = new Links();
  proxy = new PeerProxy({ nodeId: 'n2', target: (node.address() as AddressInfo).port, links });
  const free = createServer().listen(0, '127.0.0.1');
  await once(free, 'listening');
  port = (free.address() as AddressInfo).port;
  free.close();
  await once(free, 'close');
  await proxy.listen(port);
});

afterEach(async () => {
  for (const socket of [...dialed.splice(0), ...sockets]) socket.destroy();
  await proxy.stopListening();
  node.close();
});

test('bytes pass both ways, the hello first', async () => {
  const socket = await dial('n1');
  socket.write('more');
  await expect.poll(text).toBe(`${hello('n1').toString('latin1')}more`);
  const heard = once(socket, 'data');
  sockets[0]?.write('answer');
  expect(String((await heard)[0])).toBe('answer');
});

test('a dialer without a valid hello is disconnected', async () => {
  const socket = connect({ port, host: '127.0.0.1' });
  dialed.push(socket);
  socket.write(Buffer.alloc(64, 7));
  await once(socket, 'close');
  expect(sockets).toEqual([]);
});

test('data blocked in one direction arrives in order afterwards, and the other direction still works', async () => {
  const socket = await dial('n1');
  await expect.poll(() => arrived.length).toBeGreaterThan(0);
  arrived.length = 0;
  links.set('n1', 'n2', { lost: true });
  socket.write('one ');
  socket.write('two');
  const heard = once(socket, 'data');
  sockets[0]?.write('still heard');
  expect(String((await heard)[0])).toBe('still heard');
  expect(text()).toBe('');
  links.heal();
  await expect.poll(text).toBe('one two');
});

test('a close is not delivered while packets are dropped', async () => {
  const socket = await dial('n1');
  await expect.poll(() => sockets).toHaveLength(1);
  links.set('n1', 'n2', { lost: true });
  let ended = false;
  sockets[0]?.on('end', () => (ended = true));
  socket.end();
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(ended).toBe(false);
  links.heal();
  await expect.poll(() => ended).toBe(true);
});

test('adds delay and limits bandwidth', async () => {
  const socket = await dial('n1');
  await expect.poll(() => arrived.length).toBeGreaterThan(0);
  links.set('n1', 'n2', { delayMs: 60 });
  const from = performance.now();
  arrived.length = 0;
  socket.write('late');
  await expect.poll(text).toBe('late');
  expect(performance.now() - from).toBeGreaterThanOrEqual(59);
  links.set('n1', 'n2', { delayMs: 0, bytesPerSecond: 100_000 });
  const sentAt = performance.now();
  for (let piece = 0; piece < 10; piece += 1) {
    socket.write(Buffer.alloc(1000));
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  await expect.poll(text).toHaveLength('late'.length + 10_000);
  expect(performance.now() - sentAt).toBeGreaterThanOrEqual(80);
});

test('flips one bit, and cuts one frame and its connection', async () => {
  const socket = await dial('n1');
  await expect.poll(() => arrived.length).toBeGreaterThan(0);
  arrived.length = 0;
  links.corruptNext('n1', 'n2', 'flip');
  socket.write('aaaa');
  await expect.poll(text).toBe('aa`a');
  links.corruptNext('n1', 'n2', 'cut');
  const over = once(sockets[0] as Socket, 'end');
  socket.write('bbbb');
  await over;
  expect(text()).toBe('aa`abb');
});

test('connections to one node are reset, and the others stay', async () => {
  const [first, third] = [await dial('n1'), await dial('n3')];
  await expect.poll(() => sockets).toHaveLength(2);
  const failed = once(first, 'error');
  proxy.resetAll('n1');
  expect((await failed)[0]).toMatchObject({ code: 'ECONNRESET' });
  expect(third.destroyed).toBe(false);
});

test('refuses connections while the node is down, and accepts them again afterwards', async () => {
  await proxy.stopListening();
  const socket = connect({ port, host: '127.0.0.1' });
  dialed.push(socket);
  expect((await once(socket, 'error'))[0]).toMatchObject({ code: 'ECONNREFUSED' });
  await proxy.listen();
  await dial('n1');
});

async function dial(from: string): Promise<Socket> {
  const socket = connect({ port, host: '127.0.0.1' });
  dialed.push(socket);
  socket.on('error', () => undefined);
  await once(socket, 'connect');
  socket.write(hello(from));
  return socket;
}

function hello(from: string): Buffer {
  const said = {
    lane: 'main',
    featureLevel: 1,
    clusterId: undefined,
    nodeId: from as NodeId,
    to: 'n2' as NodeId,
    startCount: 1,
    nonce: 'ab'.repeat(16),
  } as const;
  const frame = Buffer.alloc(frameOverheadBytes + helloBytes(said));
  sealFrame(frame, { start: 0, end: encodeHello(frame, frameOverheadBytes, said), type: FrameType.hello });
  return frame;
}

function text(): string {
  return Buffer.concat(arrived).toString('latin1');
}
