/** Whether the replicas on this node are scrubbed in time. */
import { Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function scrubGauges(registry: Registry): (readings: NodeReadings) => void {
  const gauge = (name: string, help: string): Gauge =>
    new Gauge({ name: `flotilla_${name}`, help: `Gauge, ${help}`, registers: [registry] });
  const overdue = gauge(
    'scrubs_overdue',
    'replicas: not scrubbed for twice the sum of scrub.everyMs and scrub.retryMs.',
  );
  const pending = gauge('scrubs_pending', 'replicas: for which no scrub is known to have ended.');
  const interval = gauge('scrub_interval_seconds', 'seconds: the setting scrub.everyMs.');
  return ({ scrubs }) => {
    overdue.set(scrubs.overdue.length);
    pending.set(scrubs.unscrubbed);
    interval.set(scrubs.everyMs / 1000);
  };
}
