/** The input of every check of `flotilla doctor`. `observe.ts` collects it. */
import type { Progress } from '../../client/admin/cluster.ts';
import type { FlotillaError, ClusterHistory, NodeStats, Partitioning, UpgradeStatus } from '../../client/connect.ts';
import type { CertificateTrust } from '../../network/sockets/certificate-trust.ts';
import type { FullStatus } from '../cluster/read-status.ts';
import type { Probe } from '../session/readiness-probe.ts';

export interface Observation {
  readonly status: FullStatus;
  /** By node id. */
  readonly probes: ReadonlyMap<string, Probe>;
  /** No advertised address is reachable from here, and none needs to be. The probes come from the statistics. */
  readonly isTunnelled?: boolean;
  /** An error if the token lacks the `monitor` role. */
  readonly stats: readonly NodeStats[] | FlotillaError;
  readonly upgrade: UpgradeStatus | FlotillaError;
  readonly partitioning: Partitioning | FlotillaError;
  readonly progress: Progress | FlotillaError;
  /** The last five minutes. */
  readonly history: ClusterHistory | FlotillaError;
  /** The nodes read their clocks at some time within this duration. */
  readonly statsTookMs: number;
  readonly nowMs: number;
  readonly queues?: QueueObservation;
  /** The node directories that `flotilla init` wrote next to the CA file, by path. */
  readonly directories?: ReadonlyMap<string, CertificateTrust>;
}

export type QueueObservation =
  | { readonly type: 'read'; readonly queues: readonly ObservedQueue[]; readonly isPartial: boolean }
  | { readonly type: 'unavailable'; readonly reason: string };

export interface ObservedQueue {
  readonly path: string;
  readonly dead: number;
  /** Only if a job has been due for `stuckAfterMs`, and the queue is not paused, but has no worker. */
  readonly stuck: { readonly jobs: number; readonly waitMs: number } | undefined;
}
