/** Removed nodes and revoked certificates, on real TLS connections. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { removalNotice } from '../../../src/network/transport/removal-notice.ts';
import { canonicalSerial } from '../../../src/base/serial-numbers.ts';
import { createCa } from '../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Exclusions } from '../../../src/core/ports/transport.ts';
import { issue, openCertificates, warningLog, writePem } from '../sockets/pki.ts';
import { FrameType } from '../../../src/network/transport/wire.ts';
import { RawPeer } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, clusterId, helloFrom, nodeA, nodeB, quickConfig, until } from './world.ts';

const bed = TestBed.forEachTest();
const ca = await createCa();
const config = { ...quickConfig, silenceTimeoutMs: 30_000, handshakeTimeoutMs: 30_000 };

const notice = removalNotice({ nodeId: nodeB, clusterId, revision: 7 });

async function secure(nodeId: NodeId) {
  const issued = await issue(ca, nodeId);
  const tls = { mode: 'required', certificates: await openCertificates(nodeId, writePem(issued)) } as const;
  return { options: { config, tls }, serial: canonicalSerial(new X509Certificate(issued.cert).serialNumber) };
}

/** Nodes a and b with all four connections open. Node a excludes the ids and serial numbers in `excluded`. */
async function connectedPair() {
  const excluded = new Set<string>();
  const exclusions: Exclusions = {
    ofNode: ({ nodeId }) => (excluded.has(nodeId) ? 'removed' : undefined),
    ofCertificate: (serial) => (excluded.has(serial) ? 'revoked' : undefined),
  };
  const verifyHello = vi.fn(() => undefined);
  const a = await bed.start(nodeA, { ...(await secure(nodeA)).options, exclusions, verifyHello });
  const { options, serial } = await secure(nodeB);
  const b = await bed.start(nodeB, options);
  a.setPeers([addressOf(nodeB, b)]);
  b.setPeers([addressOf(nodeA, a)]);
  await until('they are connected', () => a.connected(nodeB) && b.connected(nodeA));
  await Promise.all([a.request(nodeB, 'echo', 1, 30_000, 'bulk'), b.request(nodeA, 'echo', 1, 30_000, 'bulk')]);
  verifyHello.mockClear();
  return { a, b, serial, excluded, verifyHello };
}

it('closes and refuses connections with a revoked certificate in both directions, and accepts a new one', async () => {
  const { a, b, serial, excluded, verifyHello } = await connectedPair();
  excluded.add(serial);
  a.dropExcluded();
  expect(a.statistics()).toMatchObject([{ connected: false, bulkConnected: false, inbound: false }]);
  await until('both were refused', () => [a, b].every((node) => /revoked/.test(node.statistics()[0]!.failures.join())));
  expect(verifyHello).not.toHaveBeenCalled();

  await b.close();
  const renewed = await bed.start(nodeB, (await secure(nodeB)).options);
  a.setPeers([addressOf(nodeB, renewed)]);
  renewed.setPeers([addressOf(nodeA, a)]);
  await until('they are connected again', () => a.connected(nodeB) && renewed.connected(nodeA));
});

it('closes and refuses the connections of a removed node, and tells it why', async () => {
  const { a, b, excluded, verifyHello } = await connectedPair();
  excluded.add(nodeB);
  a.setPeers([]);
  a.dropExcluded();
  await until('b was refused', () => /refused by the peer: removed/.test(b.statistics()[0]!.failures.join()));
  expect(b.statistics()).toMatchObject([{ connected: false, bulkConnected: false }]);
  expect(verifyHello).not.toHaveBeenCalled();
});

it('tells a removed node that dials no member of its removal, and does not become its peer', async () => {
  const exclusions: Exclusions = { ofNode: () => notice, ofCertificate: () => undefined };
  const verifyHello = vi.fn(() => undefined);
  const a = await bed.start(nodeA, { ...(await secure(nodeA)).options, exclusions, verifyHello });
  const b = await bed.start(nodeB, (await secure(nodeB)).options);
  a.dismiss(addressOf(nodeB, b));
  await until('b is told', () => bed.witnessB.notices.length > 0);
  expect(bed.witnessB.notices).toEqual([notice]);
  expect([a.statistics(), bed.witnessA.peerEvents, verifyHello.mock.calls]).toEqual([[], [], []]);
});

it('closes the connection after the hellos if it has no notice for the node that it dismisses', async () => {
  const a = await bed.start(nodeA, { config });
  const listener = await bed.listen();
  a.dismiss(addressOf(nodeB, listener));
  await until('a has sent its hello', () => listener.peers[0]?.frames.length === 1);
  const removed = listener.peers[0]!;
  removed.sendHello(helloFrom(nodeB, nodeA));
  await until('it is closed', () => removed.closed);
  expect(removed.frames.map(({ type }) => type)).toEqual(['hello']);
});

it('takes no removal notice from a node that names no cluster', async () => {
  const b = await bed.start(nodeB, { config });
  const joining = await RawPeer.shakeHands(b.port, helloFrom(nodeA, nodeB, { clusterId: undefined }));
  joining.send(FrameType.refusal, Buffer.from(notice));
  await until('it is closed', () => joining.closed);
  expect(bed.witnessB.notices).toEqual([]);
});

it('takes no removal notice while it names no cluster itself', async () => {
  const b = await bed.start(nodeB, { config, self: { clusterId: undefined } });
  const member = await RawPeer.shakeHands(b.port, helloFrom(nodeA, nodeB));
  member.send(FrameType.refusal, Buffer.from(notice));
  await until('it is closed', () => member.closed);
  expect(bed.witnessB.notices).toEqual([]);
});

it('does not blame a certificate for a reset, and warns only if resets continue', async () => {
  const { logger, warnings } = warningLog();
  const warningsAtAttempt: number[] = [];
  const server = createServer((socket) => {
    warningsAtAttempt.push(warnings.length);
    socket.on('error', () => undefined).once('data', () => socket.resetAndDestroy());
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const a = await bed.start(nodeA, { ...(await secure(nodeA)).options, logger });
  a.setPeers([addressOf(nodeB, server.address() as AddressInfo)]);
  await until('it warns', () => warnings.length > 0);
  expect(warnings.join()).not.toContain('certificate');
  expect(warningsAtAttempt.slice(0, 3)).toEqual([0, 0, 0]);
});
