/** Which of the nodes that dial a node can give it a map, on real sockets with the node's own checks. */
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { Announcements, announceRpc } from '../../../src/cluster/addresses/announcements.ts';
import { dialList } from '../../../src/cluster/addresses/dial-list.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { MapExchange } from '../../../src/cluster/map/map-exchange.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { encodeMapChange } from '../../../src/cluster/map/records.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { createCa } from '../../../src/network/pki/certificates.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { exclusionsOf } from '../../../src/server/node/lifecycle/exclusions.ts';
import { verifyStart } from '../../../src/server/node/lifecycle/start-counts.ts';
import { nodeRecord, ofNodes } from '../../cluster/metadata/samples.ts';
import { founders, identityOf } from '../../server/node/quarantine/identities.ts';
import { issue, openCertificates, writePem } from '../sockets/pki.ts';
import { addressOf, nonce, otherClusterId, quickConfig, startNode, systemClock, until, Witness } from './world.ts';
import type { NodeChanges } from './world.ts';

const n1 = 'n1' as NodeId;
const n9 = 'n9' as NodeId;
const config = { ...quickConfig, silenceTimeoutMs: 30_000, handshakeTimeoutMs: 30_000 };
const ca = await createCa();
const otherCa = await createCa();

async function tlsOf(nodeId: NodeId, authority = ca) {
  const certificates = await openCertificates(nodeId, writePem(await issue(authority, nodeId)));
  return { mode: 'required', certificates } as const;
}

/** n1, whose map does not list n9. It dials only unlisted peers, because its other members do not exist. */
async function startReturning(changes: NodeChanges) {
  const map = new LiveMap(buildPartitionMap(founders));
  const identity = identityOf();
  const server = new RpcServer();
  const handlers = Object.assign(new Witness(), {
    onRequest: server.onRequest.bind(server),
    onPeerUp: (peer: NodeId) => exchange.peerUp(peer),
  });
  const transport = await startNode(n1, handlers, {
    config,
    exclusions: exclusionsOf(map, identity),
    verifyHello: (hello) => verifyStart(identity, hello, () => undefined),
    ...changes,
  });
  onTestFinished(() => transport.close());
  const ports = { map, transport, clock: systemClock };
  const exchange = new MapExchange({ ...ports, nodeId: n1, limits: defaults.placement, onPoll: () => undefined });
  new Announcements({ ...ports, identity, advertised: nodeRecord('n1'), logger: silentLogger }).register(server);
  const peer = { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' };
  map.onAnnounced(() => transport.setPeers(dialList(map, { peer }).filter(({ nodeId }) => nodeId === n9)));
  return { map, transport };
}

/** n9 dials n1 and announces itself. Returns whether that was accepted. Its map lists it as a member. */
async function announce(port: number, changes: NodeChanges): Promise<unknown> {
  const witness = new Witness();
  witness.answer = () => Promise.resolve(encodeMapChange(ofNodes([nodeRecord('n9'), 30])));
  const transport = await startNode(n9, witness, { config, ...changes });
  onTestFinished(() => transport.close());
  transport.setPeers([addressOf(n1, { port })]);
  await until('it has dialed', () => transport.connected(n1) || transport.statistics()[0]?.failures.length === 1);
  const announcement = { http: 'http://n9:1', peer: `127.0.0.1:${transport.port}`, incarnation: 1, nonce };
  return transport.request(n1, announceRpc.name, announcement, 30_000).catch(() => false);
}

it.each([false, true])('a member gives its map (TLS: %s)', async (tls) => {
  const { map, transport } = await startReturning({ tls: tls ? await tlsOf(n1) : undefined });
  expect(await announce(transport.port, { tls: tls ? await tlsOf(n9) : undefined })).toBe(true);
  await until('n1 has the map', () => map.epoch === 30);
});

const outsiders = [
  { who: 'waits to join', self: { clusterId: undefined }, isRemoved: false },
  { who: 'is of another cluster', self: { clusterId: otherClusterId }, isRemoved: false },
  { who: 'was removed', self: {}, isRemoved: true },
].flatMap((outsider) => [false, true].map((tls) => ({ ...outsider, tls })));

it.each(outsiders)('a node that $who is not dialed back (TLS: $tls)', async ({ self, isRemoved, tls }) => {
  const { map, transport } = await startReturning({ tls: tls ? await tlsOf(n1) : undefined });
  if (isRemoved) map.merge(ofNodes([nodeRecord('n9', { standing: 'removed' }), 20]));
  expect(await announce(transport.port, { self, tls: tls ? await tlsOf(n9) : undefined })).toBe(false);
  expect(transport.statistics()).toEqual([]);
});

it.each([false, true])("a node without the CA's certificate is not dialed back (has another: %s)", async (hasOne) => {
  const { transport } = await startReturning({ tls: await tlsOf(n1) });
  expect(await announce(transport.port, { tls: hasOne ? await tlsOf(n9, otherCa) : undefined })).toBe(false);
  expect(transport.statistics()).toEqual([]);
});
