/** `flotilla/testing` for this project's tests. Its default of 20 s for a start is too short for a busy machine. */
import { startCluster as start, type ClusterOptions } from '../src/testing/cluster.ts';

export type * from '../src/testing/cluster.ts';

export const startTimeoutMs = 120_000;

export const startCluster = ((options?: ClusterOptions) =>
  start({ timeoutMs: startTimeoutMs, ...options })) as typeof start;
