/** Which address of a member a node uses, and what the controller records. */
import { expect, test } from 'vitest';
import { formatAddress } from '../../../src/base/addresses.ts';
import { dialList } from '../../../src/cluster/addresses/dial-list.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { transportBinding } from '../../../src/server/node/wiring/peers.ts';
import { ControllerWorld } from '../controller/controller-world.ts';
import { founders } from '../../server/node/quarantine/identities.ts';
import { nodeRecord, ofNodes } from '../metadata/samples.ts';
import { AnnouncementWorld, n2 } from './world.ts';

const recorded = founders.nodes[1]?.peer;

test('the newest start of a member moves it at once, without a change of the stored map', () => {
  const world = new AnnouncementWorld();
  world.meet(5);
  expect(world.announce(5, 'new')).toBe(true);
  expect(world.map.node(n2)).toMatchObject({ http: 'http://new:1', peer: 'new:2' });
  expect(world.map.changesSince(0).nodes).toEqual([]);
});

test('an earlier start, another copy of the same start, an unverified start and a malformed address are refused', () => {
  const world = new AnnouncementWorld();
  world.meet(5);
  const answers = [world.announce(4, 'old', 'start 5'), world.announce(5, 'twin', 'other'), world.announce(6, 'later')];
  expect([...answers, world.announce(5, 'a/b')]).toEqual([false, false, false, false]);
  expect(world.map.node(n2)?.peer).toBe(recorded);
});

test('an announcement ends with its start, and when the node rejoins without its data', () => {
  const world = new AnnouncementWorld();
  world.meet(5);
  world.announce(5, 'new');
  world.meet(6);
  expect(world.map.node(n2)?.peer).toBe(recorded);
  world.announce(6, 'new');
  world.map.merge(ofNodes([nodeRecord('n2', { stay: 1, standing: 'joining', peer: 'wiped:2' }), 7]));
  expect(world.map.node(n2)?.peer).toBe('wiped:2');
});

test('the restart of one member ends its announcement, and no other', () => {
  const world = new AnnouncementWorld();
  const n3 = 'n3' as NodeId;
  for (const peer of [n3, n2]) {
    world.meet(5, peer);
    world.announce(5, 'new', 'start 5', peer);
  }
  world.meet(6);
  expect([world.map.node(n2)?.peer, world.map.node(n3)?.peer]).toEqual([recorded, 'new:2']);
});

test('the handshake of a new start ends the announcement of the previous one', () => {
  const world = new AnnouncementWorld();
  const { map, identity, announcements } = world;
  const node = {
    map,
    parts: { identity },
    levels: { refusalOf: () => undefined },
    events: { peerHello: () => undefined },
  };
  const listeners = { announcements, host: { peerRestarted: () => undefined } };
  const { verifyHello } = transportBinding(node as never, () => listeners as never);
  world.meet(5);
  world.announce(5, 'new');
  const hello = { nodeId: n2, clusterId: 'c'.repeat(32), startCount: 6, nonce: 'start 6' };
  expect(verifyHello(hello as never)).toBeUndefined();
  expect(map.node(n2)?.peer).toBe(recorded);
});

test('an announcement is repeated until the peer responds', async () => {
  const world = new AnnouncementWorld();
  world.announcements.peerUp(n2);
  await world.clock.advance(1000);
  world.accepting = true;
  await world.clock.advance(10_000);
  expect(world.sent).toHaveLength(2);
});

test('a member is dialed at its announced address, then the configured ones, then the recorded one', () => {
  const world = new AnnouncementWorld();
  const peer = { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' };
  const dialed = (config: Parameters<typeof dialList>[1]): string[] => {
    const target = dialList(world.map, config).find(({ nodeId }) => nodeId === n2);
    return target === undefined ? [] : [target, ...(target.fallbacks ?? [])].map(formatAddress);
  };
  world.map.merge(ofNodes([nodeRecord('n2', { peer: 'recorded:2' }), 7]));
  expect(dialed({ peer, bootstrap: founders })).toEqual(['recorded:2']);
  world.meet(5);
  world.announce(5, 'announced');
  const bootstrap = { ...founders, nodes: founders.nodes.map((node) => ({ ...node, peer: 'edited:2' })) };
  const addresses = { n2: '[::1]:2' };
  expect(dialed({ peer: { ...peer, addresses }, bootstrap })).toEqual([
    'announced:2',
    '[::1]:2',
    'edited:2',
    'recorded:2',
  ]);
});

test('the controller records a new address once it reaches the node, and keeps its stay', async () => {
  const world = new ControllerWorld();
  const addresses = { http: 'http://new:1', peer: 'new:2' };
  world.up.delete(n2);
  world.map.setAnnounced(n2, addresses);
  world.controller.wake();
  await world.rest(3000);
  expect(world.state.nodes.size).toBe(0);
  world.up.add(n2);
  await world.rest(3000);
  expect(world.state.nodes.get(n2)?.record).toMatchObject({ ...addresses, stay: 0, standing: 'up' });
});
