/** The failures that the cluster survives, and the distances between its nodes. */
import { Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function zoneGauges(registry: Registry): (readings: Pick<NodeReadings, 'survival' | 'roundTripsMs'>) => void {
  const registers = [registry];
  const nodes = new Gauge({
    name: 'flotilla_node_failures_tolerated',
    help: 'Gauge, nodes: how many more may fail, as seen from this node. -1 if a quorum is already lost.',
    registers,
  });
  const zones = new Gauge({
    name: 'flotilla_zone_loss_tolerated',
    help: 'Gauge, 1 or 0: whether every group keeps its quorum without the zone, as seen from this node.',
    // Scrape jobs often give their targets a label `zone`, which would displace one of that name.
    labelNames: ['lost_zone'],
    registers,
  });
  const roundTrips = new Gauge({
    name: 'flotilla_peer_round_trip_seconds',
    help: 'Gauge, seconds: the shortest recent round trip to a connected peer.',
    labelNames: ['peer'],
    registers,
  });
  return ({ survival, roundTripsMs }) => {
    nodes.set(survival.nodes);
    zones.reset();
    for (const { zone, mayFail } of survival.zones) zones.set({ lost_zone: zone }, mayFail ? 1 : 0);
    roundTrips.reset();
    for (const [peer, ms] of Object.entries(roundTripsMs)) roundTrips.set({ peer }, ms / 1000);
  };
}
