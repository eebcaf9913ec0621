/** What waits in the node's scheduler, and for how long. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function schedulerGauges(registry: Registry): (readings: Pick<NodeReadings, 'scheduler'>) => void {
  const options = (name: string, help: string) => ({
    name: `flotilla_scheduler_${name}`,
    help,
    labelNames: ['queue'],
    registers: [registry],
  });
  const waiting = new Gauge(options('waiting', 'Gauge, steps: waiting for their turn.'));
  const longest = new Gauge(options('longest_wait_seconds', 'Gauge, seconds: the wait of the oldest waiting step.'));
  const waits = new Counter(options('waits_total', 'Counter, steps: had to wait for their turn.'));
  const waited = new Counter(options('wait_seconds_total', 'Counter, seconds: the sum of those waits.'));
  const refusals = new Counter(options('refusals_total', 'Counter, steps: refused on arrival or after waiting.'));
  return ({ scheduler }) => {
    for (const counter of [waits, waited, refusals]) counter.reset();
    for (const [queue, readings] of Object.entries(scheduler)) {
      waiting.set({ queue }, readings.waiting);
      longest.set({ queue }, readings.longestWaitMs / 1000);
      waits.inc({ queue }, readings.waited);
      waited.inc({ queue }, readings.waitedMs / 1000);
      refusals.inc({ queue }, readings.refused);
    }
  };
}
