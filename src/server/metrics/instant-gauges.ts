/** Reads of one instant, and the views that they hold, read at a scrape. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function instantGauges(registry: Registry): (readings: NodeReadings) => void {
  const registers = [registry];
  const instants = new Counter({
    name: 'flotilla_read_instants_total',
    help: 'Counter, instants: found by this node for scans, counts and snapshots, by way. Only a cut pauses writes.',
    labelNames: ['way'],
    registers,
  });
  const expired = new Counter({
    name: 'flotilla_read_snapshots_expired_total',
    help: 'Counter, requests: that failed on this node with snapshot_expired.',
    registers,
  });
  const views = new Gauge({
    name: 'flotilla_read_views',
    help: 'Gauge, views: held by this node for scans and snapshots. Each has one for every partition of its range.',
    registers,
  });
  const closed = new Counter({
    name: 'flotilla_read_views_closed_total',
    help: 'Counter, snapshots: whose views this node closed without a release, by the limit that they reached.',
    labelNames: ['limit'],
    registers,
  });
  const cuts = new Counter({
    name: 'flotilla_read_cuts_total',
    help: 'Counter, attempts: by this node to take a cut for readers, by outcome.',
    labelNames: ['outcome'],
    registers,
  });
  const paused = new Counter({
    name: 'flotilla_read_cut_seconds_total',
    help: 'Counter, seconds: the duration of those attempts, which bounds the time for which they paused writes.',
    registers,
  });
  return ({ instantReads: reads }) => {
    for (const counter of [instants, expired, closed, cuts, paused]) counter.reset();
    for (const [way, count] of Object.entries(reads.instants)) instants.inc({ way }, count);
    for (const [limit, count] of Object.entries(reads.closed)) closed.inc({ limit }, count);
    for (const outcome of ['taken', 'failed'] as const) cuts.inc({ outcome }, reads.cuts[outcome]);
    expired.inc(reads.expiredReads);
    views.set(reads.openViews);
    paused.inc(reads.cuts.pausedMs / 1000);
  };
}
