/** Mutual TLS between nodes. `verifyHello` is the first thing that changes state, so a refused peer must not reach it. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type ConnectionOptions } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createCa } from '../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { PeerTls } from '../../../src/network/transport/peer-tls.ts';
import { issue, openCertificates, warningLog, writePem } from '../sockets/pki.ts';
import { RawPeer, welcomes } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, helloFrom, nodeA, nodeB, quickConfig, until, type NodeChanges } from './world.ts';

const bed = TestBed.forEachTest();
const [ca, otherCa] = await Promise.all([createCa(), createCa()]);
const ofB = await issue(ca, nodeB);
const config = { ...quickConfig, silenceTimeoutMs: 30_000, handshakeTimeoutMs: 30_000 };

async function withTls(nodeId: NodeId, mode: PeerTls['mode'] | 'off' = 'required'): Promise<NodeChanges> {
  if (mode === 'off') return { config };
  return { config, tls: { mode, certificates: await openCertificates(nodeId, writePem(await issue(ca, nodeId))) } };
}

/** Node a, with what it verified and what it logged. */
async function startA(mode: PeerTls['mode'], changes: NodeChanges = {}) {
  const verifyHello = vi.fn(() => undefined);
  const { logger, warnings } = warningLog();
  const a = await bed.start(nodeA, { ...(await withTls(nodeA, mode)), verifyHello, logger, ...changes });
  return { a, verifyHello, warnings };
}

async function dialTls(port: number, options: ConnectionOptions): Promise<RawPeer> {
  const socket = connect({ host: '127.0.0.1', port, ...options, ca: ca.cert });
  const peer = new RawPeer(socket);
  await once(socket, 'secureConnect');
  return peer;
}

const wrongCertificates = [
  ["another CA's certificate", await issue(otherCa, nodeB), /UNABLE_TO_VERIFY_LEAF_SIGNATURE/],
  ["another node's certificate", await issue(ca, 'c'), /not for node b: it names .*c/],
  ['its id in another case', await issue(ca, 'B'), /not for node b/],
  ['a wildcard', await issue(ca, '*'), /not for node b/],
  ['an expired certificate', await issue(ca, nodeB, { notAfter: new Date(Date.now() - 60_000) }), /CERT_HAS_EXPIRED/],
] as const;

describe.each(['main', 'bulk'] as const)('a listener, on the %s lane,', (lane) => {
  it('accepts the node that the certificate names', async () => {
    const { a, verifyHello } = await startA('required');
    const peer = await dialTls(a.port, ofB);
    peer.sendHello(helloFrom(nodeB, nodeA, { lane }));
    await until('the hello is answered', () => peer.frames.length > 0);
    expect(peer.frames).toMatchObject([{ type: 'hello', hello: { nodeId: nodeA, lane } }]);
    expect(verifyHello).toHaveBeenCalledOnce();
  });

  describe.each(['accept', 'required'] as const)('in mode %s', (mode) => {
    const cases = [['no certificate', {}, /no certificate/], ...wrongCertificates] as const;
    it.each(cases)('refuses a peer with %s', async (_, credentials, reason) => {
      const { a, verifyHello, warnings } = await startA(mode);
      const peer = await dialTls(a.port, credentials);
      peer.sendHello(helloFrom(nodeB, nodeA, { lane }));
      peer.sendHeartbeat(1);
      await until('it is closed', () => peer.closed);
      expect(peer.frames).toEqual([{ type: 'refusal', reason: expect.stringMatching(reason) as string }]);
      expect(warnings).toEqual([expect.stringMatching(reason)]);
      expect(verifyHello).not.toHaveBeenCalled();
      expect(bed.witnessA.messages).toEqual([]);
    });
  });

  it('refuses plaintext once TLS is required', async () => {
    const { a, verifyHello } = await startA('required');
    const peer = await RawPeer.shakeHands(a.port, helloFrom(nodeB, nodeA, { lane }));
    await until('it is closed', () => peer.closed);
    expect(peer.frames).toEqual([{ type: 'refusal', reason: 'this port requires TLS' }]);
    expect(verifyHello).not.toHaveBeenCalled();
  });
});

it.each(wrongCertificates)('a listener refuses a probe with %s', async (_, credentials, reason) => {
  const { a } = await startA('required');
  const peer = await dialTls(a.port, credentials);
  peer.sendHello(helloFrom(nodeB, nodeA, { isProbe: true }));
  await until('it is closed', () => peer.closed);
  expect(peer.frames).toEqual([{ type: 'refusal', reason: expect.stringMatching(reason) as string }]);
});

it("keeps a node's connection when another node claims its id", async () => {
  const { a } = await startA('required');
  const real = await dialTls(a.port, ofB);
  real.sendHello(helloFrom(nodeB, nodeA));
  await until('the hello is answered', () => real.frames.length > 0);
  const impostor = await dialTls(a.port, await issue(ca, 'c'));
  impostor.sendHello(helloFrom(nodeB, nodeA, { startCount: 99 }));
  await until('the impostor is gone', () => impostor.closed);
  real.sendHeartbeat(5);
  await until('the heartbeat arrives', () => bed.witnessA.rounds().includes(5));
});

describe('a dialer', () => {
  /** Answers as node b, whatever its certificate says. */
  async function listenAsB(credentials: ConnectionOptions) {
    const peers: RawPeer[] = [];
    const server = createServer({ cert: credentials.cert, key: credentials.key }, (socket) => {
      const peer = new RawPeer(socket);
      peers.push(peer);
      peer.sendHello(helloFrom(nodeB, nodeA));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return { port: (server.address() as AddressInfo).port, peers };
  }

  it.each(wrongCertificates)('takes no response to a probe from a listener with %s', async (_, credentials, reason) => {
    const { a } = await startA('dial');
    const address = addressOf(nodeB, await listenAsB(credentials));
    await expect(a.probe({ address, kind: 'echo', payload: 1, timeoutMs: 30_000 })).rejects.toMatchObject({
      sent: false,
      reason: expect.stringMatching(reason) as string,
    });
  });

  it.each(wrongCertificates)('sends nothing to a listener with %s', async (_, credentials, reason) => {
    const { a, verifyHello, warnings } = await startA('dial');
    const listener = await listenAsB(credentials);
    a.setPeers([addressOf(nodeB, listener)]);
    await until('the failure is logged', () => warnings.length > 0);
    expect(warnings[0]).toMatch(reason);
    expect(listener.peers.flatMap(({ frames }) => frames)).toEqual([]);
    expect(verifyHello).not.toHaveBeenCalled();
    expect(a.connected(nodeB)).toBe(false);
  });

  it('checks the certificate on the bulk lane too', async () => {
    const current = (await withTls(nodeB)).tls?.certificates.current;
    const impostor = (await withTls('c' as NodeId)).tls?.certificates.current;
    const certificates = { current } as { current: NonNullable<typeof current> };
    const [a] = await bed.startPair(await withTls(nodeA), { config, tls: { mode: 'required', certificates } });
    Object.assign(certificates, { current: impostor });
    await expect(a.request(nodeB, 'echo', 1, 30_000, 'bulk')).rejects.toThrow(/not for node b/);
    expect(bed.witnessB.requests).toEqual([]);
  });

  it('never falls back to plaintext', async () => {
    const { a, verifyHello, warnings } = await startA('dial');
    const firstBytes: (number | undefined)[] = [];
    const listener = await bed.listen((peer) => {
      peer.socket.removeAllListeners('data').once('data', (bytes: Buffer) => firstBytes.push(bytes[0]));
      welcomes(nodeB, nodeA)(peer);
    });
    a.setPeers([addressOf(nodeB, listener)]);
    await until('it has tried several times', () => firstBytes.length >= 5);
    expect(new Set(firstBytes)).toEqual(new Set([0x16]));
    expect(verifyHello).not.toHaveBeenCalled();
    expect(warnings[0]).toContain('tls.peer is not off');
  });
});

it.each([
  ['off', 'accept'],
  ['accept', 'accept'],
  ['accept', 'dial'],
  ['dial', 'required'],
] as const)('connects a node in mode %s with one in mode %s, on both lanes', async (modeA, modeB) => {
  const [a, b] = await bed.startPair(await withTls(nodeA, modeA), await withTls(nodeB, modeB));
  for (const lane of ['main', 'bulk'] as const) {
    expect(await a.request(nodeB, 'echo', lane, 30_000, lane)).toBe(lane);
    expect(await b.request(nodeA, 'echo', lane, 30_000, lane)).toBe(lane);
  }
});

describe('connections that have not authenticated', () => {
  it.each([
    ['sends nothing', ''],
    ['stops within the TLS handshake', '\x16\x03\x01'],
  ])('time out if the caller %s', async (_, bytes) => {
    const { a, warnings } = await startA('required', { config: { ...config, handshakeTimeoutMs: 30 } });
    const peer = await RawPeer.dial(a.port);
    peer.socket.write(bytes);
    await until('it is closed', () => peer.closed);
    expect(warnings[0]).toContain('no TLS handshake within 30 ms');
  });

  it('are bounded, and cannot lock a node out', async () => {
    const { a } = await startA('required', { config: { ...config, pendingConnectionsMax: 3 } });
    const idle: RawPeer[] = [];
    for (let count = 0; count < 5; count += 1) idle.push(await RawPeer.dial(a.port));
    const b = await bed.start(nodeB, await withTls(nodeB));
    b.setPeers([addressOf(nodeA, a)]);
    await until('b is connected', () => b.connected(nodeA));
    await until('the oldest are closed', () => idle.slice(0, 3).every(({ closed }) => closed));
    expect(idle.slice(3).map(({ closed }) => closed)).toEqual([false, false]);
  });
});

it('rotates the CA through a bundle, without closing open connections', async () => {
  const bundle = ca.cert + otherCa.cert;
  const [oldA, newA, newB] = await Promise.all([issue(ca, nodeA), issue(otherCa, nodeA), issue(otherCa, nodeB)]);
  const [pathsA, pathsB] = [writePem(oldA), writePem(ofB)];
  const [ofNodeA, ofNodeB] = [await openCertificates(nodeA, pathsA), await openCertificates(nodeB, pathsB)];
  const [a, b] = await bed.startPair(
    { config, tls: { mode: 'required', certificates: ofNodeA } },
    { config, tls: { mode: 'required', certificates: ofNodeB } },
  );
  const steps = [
    [ofNodeA, pathsA, { ...oldA, ca: bundle }],
    [ofNodeB, pathsB, { ...ofB, ca: bundle }],
    [ofNodeA, pathsA, { ...newA, ca: bundle }],
    [ofNodeB, pathsB, { ...newB, ca: bundle }],
    [ofNodeA, pathsA, newA],
    [ofNodeB, pathsB, newB],
  ] as const;
  for (const [certificates, paths, pem] of steps) {
    const before = certificates.current;
    writePem(pem, paths);
    await until('it is reloaded', () => certificates.current !== before);
    b.setPeers([]);
    b.setPeers([addressOf(nodeA, a)]);
    await until('a new connection works', () => b.connected(nodeA));
  }
  expect(bed.witnessA.peerEvents).toEqual(['b up']);
  const socket = connect({ host: '127.0.0.1', port: a.port, ...ofB, ca: otherCa.cert });
  const outdated = new RawPeer(socket);
  await until('the old certificate is refused', () => outdated.closed);
  expect(outdated.frames).toMatchObject([{ type: 'refusal' }]);
});
