/** Which lost connections a node records as outages, and who learns of a peer's restart. */
import { expect, test, vi } from 'vitest';
import { EventLog } from '../../../src/cluster/admin/event-log.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { transportBinding, type PeerListeners } from '../../../src/server/node/wiring/peers.ts';
import type { NodeBase } from '../../../src/server/node/wiring/base.ts';
import { bootstrap } from '../../cluster/bootstrap/initial-members.ts';

const nodeId = 'n1' as NodeId;
const peer = 'n2' as NodeId;

test('a node that reopens its port after it joins is not down, but one that ends right after that is', () => {
  const map = new LiveMap(buildPartitionMap(bootstrap(3)));
  const events = new EventLog({ nodeId, map, clock: { wallMs: () => 0 } });
  const identity = {
    identity: () => ({ nodeId, formation: { phase: 'formed', clusterId: 'c' } }),
    peer: () => undefined,
    savePeer: () => undefined,
  };
  const base = {
    map,
    events,
    levels: { refusalOf: () => undefined },
    parts: { identity, logger: { info: () => undefined } },
  };
  const { handlers, verifyHello } = transportBinding(base as unknown as NodeBase, () => undefined);
  const connectAndClose = (clusterId: string | undefined): string[] => {
    verifyHello({ lane: 'main', featureLevel: 6, clusterId, nodeId: peer, to: nodeId, startCount: 1, nonce: 'a' });
    handlers.onPeerUp(peer);
    handlers.onPeerDown(peer, 'closed');
    handlers.onPeerRefused(peer);
    return events.recent(10).map(({ type }) => type);
  };
  expect(connectAndClose(undefined)).toEqual([]);
  expect(connectAndClose('c')).toEqual(['node_down']);
});

test("the node's replicas learn of a peer's restart from its hello", () => {
  const identity = {
    identity: () => ({ nodeId, formation: { phase: 'formed', clusterId: 'c' } }),
    peer: () => ({ startCount: 1, nonce: 'a' }),
    savePeer: () => undefined,
  };
  const base = { events: { peerHello: () => undefined }, levels: { refusalOf: () => undefined }, parts: { identity } };
  const peerRestarted = vi.fn();
  const listeners = { host: { peerRestarted } } as unknown as PeerListeners;
  const { verifyHello } = transportBinding(base as unknown as NodeBase, () => listeners);
  verifyHello({ lane: 'main', featureLevel: 6, clusterId: 'c', nodeId: peer, to: nodeId, startCount: 2, nonce: 'b' });
  expect(peerRestarted.mock.calls).toEqual([[peer]]);
});
