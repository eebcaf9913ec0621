/** `flotilla/testing` for this project's tests, with timeouts that allow for a busy machine. */
import { onTestFinished } from 'vitest';
import { Zones, type ZonesOptions } from './tools/chaos/zones.ts';
import * as testing from '../src/testing/cluster.ts';
import { measureDistances } from './steady-distances.ts';

export type * from '../src/testing/cluster.ts';

export const startTimeoutMs = 120_000;

export interface Timing {
  /**
   * Keeps the product's timing, for a test that waits for an election timeout: after a freeze, a cut link, a lost
   * quorum or a restart of all nodes. Such a test must allow for an election at any time.
   */
  readonly failover?: boolean;
}

/**
 * A busy machine causes no election and makes no node seem unreachable, and no leader is moved for balance. The peers
 * of a killed node still notice at once.
 */
const steady = {
  raft: { electionTicksMin: 100, electionTicksMax: 200 },
  transport: { silenceTimeoutMs: 30_000 },
  placement: { evenLeadersAfterMs: 0 },
  limits: { statusTimeoutMs: 10_000 },
};

/** The test's own settings win. */
function withTiming<Options extends testing.ClusterOptions>(options: Options & Timing): Options {
  const { failover = false, settings = {} } = options;
  const steadySettings = {
    ...settings,
    raft: { ...steady.raft, ...settings.raft },
    transport: { ...steady.transport, ...settings.transport },
    placement: { ...steady.placement, ...settings.placement },
    limits: { ...steady.limits, ...settings.limits },
  };
  return { timeoutMs: startTimeoutMs, ...options, settings: failover ? settings : steadySettings };
}

export function startCluster(
  options: testing.ClusterOptions & Timing & { readonly secure: true },
): Promise<testing.SecureTestCluster>;
export function startCluster(options?: testing.ClusterOptions & Timing): Promise<testing.TestCluster>;
export function startCluster(options: testing.ClusterOptions & Timing = {}): Promise<testing.TestCluster> {
  return testing.startCluster(withTiming(options));
}

/** For the chaos rig, which takes a function that starts its cluster. */
export const startForFaults = ((options?: testing.ClusterOptions) =>
  startCluster({ ...options, failover: true })) as typeof testing.startCluster;

/** A cluster in zones, which ends with the test. */
export async function startInZones(options: ZonesOptions & Timing) {
  measureDistances();
  const zones = new Zones(withTiming(options));
  onTestFinished(() => zones.close());
  const cluster = await zones.startCluster();
  onTestFinished(() => cluster.close());
  return { zones, cluster };
}
