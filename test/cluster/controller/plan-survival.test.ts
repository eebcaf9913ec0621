/** What a cluster survives according to its map: after a plan, and now in the metrics. */
import { Registry } from 'prom-client';
import { expect, test } from 'vitest';
import { localSurvival, peerRoundTrips } from '../../../src/cluster/admin/local-view.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import {
  planFor,
  summaryOf,
  type Cluster,
  type PlanOptions,
} from '../../../src/cluster/controller/moves/placements.ts';
import { withSurvival } from '../../../src/cluster/controller/moves/plan-survival.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { zoneGauges } from '../../../src/server/metrics/zone-gauges.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { survivalSchema } from '../../../src/cluster/admin/change-types.ts';
import { decode } from '../../../src/network/rpc/schema.ts';

/** `zones` has a character for each node from n1 on, and `-` stands for none. */
function clusterIn(zones: string, down?: string): Cluster {
  const list = bootstrap(zones.length);
  const nodes = list.nodes.map((node, n) => ({ ...node, labels: zones[n] === '-' ? {} : { zone: zones.charAt(n) } }));
  return {
    map: buildPartitionMap({ ...list, nodes, partitions: 6, replicationFactor: 3 }),
    moves: new Map(),
    isUp: (nodeId) => nodeId !== down,
    isLow: () => false,
    isLost: () => false,
    replicationFactor: 3,
    virtualNodes: 16,
    bytesOf: () => 0,
  };
}

const plan = (cluster: Cluster, options: PlanOptions) =>
  withSurvival(cluster, summaryOf(cluster, planFor(cluster, options)), options);
const drain = (cluster: Cluster, nodeId: string) => plan(cluster, { balance: false, leaving: nodeId as NodeId });

test('draining the last node of a zone names the zone that must then not fail', () => {
  const { survival, risks } = drain(clusterIn('aabc'), 'n4');
  expect(survival?.summary).toBe(
    '1 node may fail, or zone b; losing zone a would stop 6 of 6 partitions and the metadata group',
  );
  expect(risks).toEqual([expect.stringMatching(/not survive the loss of zone a\. .*Add a node in another zone/)]);
  expect(decode(survivalSchema, survival)).toEqual(survival);
  expect(drain(clusterIn('aaab'), 'n4').risks).toHaveLength(1);
});

test.each(['abcc', 'aaaa', '----'])('a drain from the zones %s has no risk', (zones) => {
  expect(drain(clusterIn(zones), 'n4')).toMatchObject({ risks: [], survival: { nodes: 1 } });
});

test('a node that is down counts as failed, unless it is the one that leaves', () => {
  expect(drain(clusterIn('abcc', 'n1'), 'n4').survival?.nodes).toBe(0);
  expect(drain(clusterIn('abcc', 'n4'), 'n4').survival?.nodes).toBe(1);
});

test('a joining node counts as up before it is connected', () => {
  const cluster = clusterIn('abc', 'n4');
  const joining = { ...cluster.map.nodes[0]!, nodeId: 'n4' as NodeId, peer: 'n4:1', labels: { zone: 'd' } };
  expect(plan(cluster, { balance: true, joining }).survival?.summary).toMatch(/^1 node.* a, b, c and d$/);
});

test('the metrics follow the connections, and drop the series that have ended', async () => {
  const registry = new Registry();
  const take = zoneGauges(registry);
  async function scrape({ map, isUp }: Cluster): Promise<string[]> {
    const connected = (peer: NodeId) => peer !== 'n1' && isUp(peer);
    const transport = { linked: connected, roundTripMs: (peer: NodeId) => (connected(peer) ? 80 : undefined) };
    const view = { nodeId: 'n1' as NodeId, map, transport };
    take({ survival: localSurvival(view, new Map()), roundTripsMs: peerRoundTrips(view) });
    return (await registry.metrics()).split('\n').filter((line) => line.startsWith('flotilla'));
  }
  expect(await scrape(clusterIn('ab"'))).toContain('flotilla_zone_loss_tolerated{lost_zone="\\""} 1');
  expect(await scrape(clusterIn('abc', 'n3'))).toEqual([
    'flotilla_node_failures_tolerated 0',
    'flotilla_zone_loss_tolerated{lost_zone="a"} 0',
    'flotilla_zone_loss_tolerated{lost_zone="b"} 0',
    'flotilla_zone_loss_tolerated{lost_zone="c"} 1',
    'flotilla_peer_round_trip_seconds{peer="n2"} 0.08',
  ]);
});
