/** `flotilla/testing` for this project's tests. Its default of 20 s for a start is too short for a busy machine. */
import { onTestFinished } from 'vitest';
import { Zones, type ZonesOptions } from '../src/testing/chaos/zones.ts';
import { startCluster as start, type ClusterOptions } from '../src/testing/cluster.ts';

export type * from '../src/testing/cluster.ts';

export const startTimeoutMs = 120_000;

export const startCluster = ((options?: ClusterOptions) =>
  start({ timeoutMs: startTimeoutMs, ...options })) as typeof start;

/** A cluster in zones, which ends with the test. */
export async function startInZones(options: ZonesOptions) {
  const zones = new Zones({ timeoutMs: startTimeoutMs, ...options });
  onTestFinished(() => zones.close());
  const cluster = await zones.startCluster();
  onTestFinished(() => cluster.close());
  return { zones, cluster };
}
