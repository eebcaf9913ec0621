/** A frame that takes longer than the silence timeout to arrive. The test drives the clock and passes on the bytes. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import type { Clock } from '../../../src/base/clock.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { PeerLane } from '../../../src/core/ports/transport.ts';
import { createCa } from '../../../src/network/pki/certificates.ts';
import { issue, openCertificates, writePem } from '../sockets/pki.ts';
import { RawPeer, welcomes } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, append, group, helloFrom, nodeA, nodeB, systemClock, until } from './world.ts';

const bed = TestBed.forEachTest();
const config = { ...defaults.transport, connectTimeoutMs: 60_000, handshakeTimeoutMs: 60_000 };
const ca = await createCa();

/** Time stands still between calls of `beat`, which runs one ping interval. */
function beatingClock(): Clock & { beat(): void } {
  let now = 0;
  const beats: (() => void)[] = [];
  return {
    ...systemClock,
    monotonicMs: () => now,
    after(delayMs, callback) {
      if (delayMs !== config.pingIntervalMs) return systemClock.after(delayMs, callback);
      beats.push(callback);
      return () => undefined;
    },
    beat() {
      now += config.pingIntervalMs;
      for (const callback of beats.splice(0)) callback();
    },
  };
}

/** A proxy that holds back one direction of its newest connection, from `hold` on. */
async function narrowProxy(port: number) {
  const ends: Socket[] = [];
  const server = createServer((dialer) => {
    const listener = connect({ host: '127.0.0.1', port });
    ends.push(dialer, listener);
    for (const socket of [dialer, listener]) socket.setNoDelay(true).on('error', () => undefined);
    dialer.pipe(listener).pipe(dialer);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    for (const socket of ends) socket.destroy();
    server.close();
  });
  function hold(direction: 'request' | 'response') {
    const pair = ends.slice(-2);
    const [source, target] = (direction === 'request' ? pair : pair.reverse()) as [Socket, Socket];
    source.unpipe(target);
    return {
      async pass(bytes: number): Promise<void> {
        await until('bytes wait', () => source.read(0) === null && source.readableLength >= bytes);
        target.write(source.read(bytes) as Buffer);
      },
      release: () => void source.pipe(target),
    };
  }
  return { port: (server.address() as AddressInfo).port, hold };
}

async function tlsOf(nodeId: NodeId) {
  return { mode: 'required', certificates: await openCertificates(nodeId, writePem(await issue(ca, nodeId))) } as const;
}

/** A few turns of the event loop, so that the bytes on loopback pass the proxy and arrive. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 4; turn++) await new Promise((resolve) => setImmediate(resolve));
}

const cases = (['main', 'bulk'] as const).flatMap((lane) =>
  (['request', 'response'] as const).flatMap((direction) => [false, true].map((tls) => ({ lane, direction, tls }))),
);

it.each(cases)('a long $direction arrives on the $lane lane (TLS: $tls)', async ({ lane, direction, tls }) => {
  const clock = beatingClock();
  const a = await bed.start(nodeA, { config, clock, tls: tls ? await tlsOf(nodeA) : undefined });
  const b = await bed.start(nodeB, { config, clock, tls: tls ? await tlsOf(nodeB) : undefined });
  const proxy = await narrowProxy(b.port);
  a.setPeers([addressOf(nodeB, proxy)]);
  await until('connected', () => a.connected(nodeB));
  const echo = (payload: unknown, on: PeerLane) => a.request(nodeB, 'echo', payload, 60_000, on);
  await echo(null, lane);
  const narrow = proxy.hold(direction);

  const value = Buffer.alloc(50_000, 7);
  const echoed = echo(value, lane).catch((failure: unknown) => failure);
  // Together, these are less than one TLS record.
  for (let second = 0; second < 8; second++) {
    await narrow.pass(1000);
    await settle();
    clock.beat();
    await settle();
  }
  narrow.release();
  expect(await echoed).toEqual(value);
  expect(bed.witnessA.peerEvents).toEqual(['b up']);
});

it('takes no receipt, and no pong of an earlier ping, for the response to a ping', async () => {
  const clock = beatingClock();
  const listener = await bed.listen();
  const a = await bed.start(nodeA, { config, clock });
  a.setPeers([addressOf(nodeB, listener)]);
  await until('it greets', () => listener.peers[0]?.frames.length === 1);
  const peer = listener.peers[0] as RawPeer;
  clock.beat();
  peer.sendHello(helloFrom(nodeB, nodeA));
  await until('connected', () => a.connected(nodeB));
  clock.beat();
  peer.sendReceipt();
  await settle();
  for (let second = 0; second < 2; second++) {
    clock.beat();
    peer.sendPong();
    await settle();
  }
  expect(a.roundTripMs(nodeB)).toBe(config.pingIntervalMs);
});

it('waits 3 s for a peer that stops reading, although its own connection is alive', async () => {
  const clock = beatingClock();
  const [a, listener] = await bed.startTowards(welcomes(nodeB, nodeA), { config, clock });
  const dialer = await RawPeer.shakeHands(a.port, helloFrom(nodeB, nodeA));
  await until('linked', () => a.linked(nodeB));
  const response = a.request(nodeB, 'x', null, 60_000);
  listener.peers[0]?.sendResponse(1);
  await response;
  dialer.socket.setNoDelay(true);
  listener.peers[0]?.socket.pause();
  a.send(nodeB, group, append(1, [Buffer.alloc(160_000)]));
  a.flush();
  let waited = 0;
  for (; a.connected(nodeB) && waited < 100; waited++) {
    dialer.sendHeartbeat(1);
    await until('it arrives', () => bed.witnessA.messages.length > waited);
    clock.beat();
  }
  // The first beat finds the response.
  expect(waited).toBe(4);
});
