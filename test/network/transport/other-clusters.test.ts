/** What the transport tells its node about the clusters of its peers. */
import { expect, test } from 'vitest';
import { removalNotice } from '../../../src/network/transport/removal-notice.ts';
import { FrameType } from '../../../src/network/transport/wire.ts';
import { RawPeer } from './raw-peer.ts';
import { TestBed } from './test-bed.ts';
import { addressOf, clusterId, helloFrom, nodeA, nodeB, until } from './world.ts';

const bed = TestBed.forEachTest();
const empty = { self: { clusterId: undefined } };

test('an empty node learns of a member that dials it and sends only pings', async () => {
  const b = await bed.start(nodeB, empty);
  const a = await bed.start(nodeA);
  a.setPeers([addressOf(nodeB, b)]);
  await until('b is told', () => bed.witnessB.members.length > 0);
  expect(bed.witnessB.members[0]).toBe(`${nodeA} ${clusterId}`);
  expect(a.statistics()).toMatchObject([{ connected: true, isOutside: true }]);
});

test('a removal notice does not count, and neither does a node without a cluster', async () => {
  const b = await bed.start(nodeB, empty);
  const member = await RawPeer.shakeHands(b.port, helloFrom(nodeA, nodeB));
  member.send(FrameType.refusal, Buffer.from(removalNotice({ nodeId: nodeB, clusterId, revision: 7 })));
  await until('it is closed', () => member.closed);
  const a = await bed.start(nodeA, empty);
  a.setPeers([addressOf(nodeB, b)]);
  await until('a is connected', () => a.connected(nodeB));
  await a.request(nodeB, 'echo', 1, 30_000);
  expect(bed.witnessB.members).toEqual([]);
  expect(a.statistics()[0]).not.toHaveProperty('isOutside');
});

test('both ends of a refused handshake learn the id of the other cluster', async () => {
  const other = 'e'.repeat(32);
  const b = await bed.start(nodeB, { self: { clusterId: other } });
  const a = await bed.start(nodeA);
  a.setPeers([addressOf(nodeB, b)]);
  await until('a is told', () => bed.witnessA.otherClusters.length > 0);
  expect([bed.witnessA.otherClusters[0], bed.witnessB.otherClusters[0]]).toEqual([
    `${nodeB} ${other}`,
    `${nodeA} ${clusterId}`,
  ]);
});
