/** Restores, read at a scrape. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function restoreMetrics(registry: Registry): (readings: NodeReadings) => void {
  const registers = [registry];
  const restoring = new Gauge({
    name: 'flotilla_partitions_restoring',
    help: 'Gauge, partitions: hosted on this node and closed to clients by a running or interrupted restore.',
    registers,
  });
  const imported = new Counter({
    name: 'flotilla_restore_keys_total',
    help: 'Counter, keys: imported by restores that were sent to this node, including those that failed later.',
    registers,
  });
  return ({ replicas, restoredKeys }) => {
    restoring.set(replicas.filter((replica) => replica.restoring === true).length);
    imported.reset();
    imported.inc(restoredKeys);
  };
}
