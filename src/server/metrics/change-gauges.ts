/** The cluster changes that are getting nowhere. */
import { Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function changeGauges(registry: Registry): (readings: Pick<NodeReadings, 'waitingChanges'>) => void {
  const waiting = new Gauge({
    name: 'flotilla_changes_waiting',
    help: 'Gauge, cluster changes: getting nowhere, by type and cause. Only the metadata leader reports them.',
    labelNames: ['type', 'cause'],
    registers: [registry],
  });
  return ({ waitingChanges }) => {
    waiting.reset();
    for (const { type, cause } of waitingChanges) waiting.inc({ type, cause });
  };
}
