/** The nodes that the cluster keeps leaders off. */
import { Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function unfitGauge(registry: Registry): (readings: Pick<NodeReadings, 'unfitToLead'>) => void {
  const gauge = new Gauge({
    name: 'flotilla_node_unfit_to_lead',
    help: 'Gauge, 1: for each node that leaders are kept off, with the cause. It may be this node.',
    labelNames: ['peer', 'cause'],
    registers: [registry],
  });
  return ({ unfitToLead }) => {
    gauge.reset();
    for (const { nodeId: peer, cause } of unfitToLead) gauge.set({ peer, cause }, 1);
  };
}
