/**
 * What the rest of the node says for `/metrics`, and in which words. Types alone: whoever counts something here knows nothing of Prometheus.
 * All words that become labels come from closed sets, or from who is a member of the cluster.
 */
import type { ReplicaStatus } from '../../cluster/admin/status-types.ts';
import type { SnapshotReadings } from '../../core/ports/meters.ts';
import type { ReplicaQueues } from '../../cluster/replica/options.ts';
import type { ErrorCode } from '../../api/errors.ts';

/** What was asked for; the simple routes count as what they do. `none`: answered before it was known. */
export type Operation =
  | 'get'
  | 'put'
  | 'delete'
  | 'scan'
  | 'delete_prefix'
  | 'batch'
  | 'batches'
  | 'session'
  | 'lease'
  | 'lock'
  | 'txn'
  | 'watch'
  | 'cluster'
  | 'change_cluster'
  | 'restore'
  | 'auth'
  | 'backup'
  | 'health'
  | 'metrics'
  | 'page'
  | 'none';

export type BatchedOperation = 'get' | 'put' | 'delete' | 'increment' | 'touch' | 'txn';

/** What it came to, by the answer's status. `gone`: the client went away before its request was whole. */
export type RequestOutcome =
  | 'ok'
  | 'redirected'
  | 'refused'
  | 'not_found'
  | 'condition_failed'
  | 'overloaded'
  | 'unavailable'
  | 'unknown'
  | 'error'
  | 'gone';

/** Told of each request: nearly free. */
export interface RequestMeter {
  /** `ms`: from its headers until its answer was handed to the connection; of a stream, until that began. */
  answered(operation: Operation, outcome: RequestOutcome, ms: number): void;
  /** One operation or transaction within a `batch` or `batches` request has ended. */
  batched(operation: BatchedOperation, outcome: RequestOutcome): void;
  /** It was answered with a problem. */
  refused(code: ErrorCode): void;
  /** It took longer than `limits.slowRequestMs`. */
  slow(): void;
  /** A connection was not let in: too many are open. */
  connectionRefused(): void;
}

/** What the front knows at the moment of a scrape. */
export interface FrontReadings {
  readonly requests: number;
  readonly connections: number;
  readonly plaintextConnections: number;
}

/** What `/metrics` answers. */
export interface Exposition {
  readonly contentType: string;
  readonly text: string;
}

/** All that the front has to do with metrics. */
export interface FrontMetrics {
  readonly requests: RequestMeter;
  /** Whom to ask at a scrape, from now on. */
  followFront(readings: () => FrontReadings): void;
  /** Everything as it is now. Asks nobody but this process. */
  scrape(): Promise<Exposition>;
}

/** What the node below the front knows at the moment of a scrape. What is called a total has only ever grown since this start of the node. */
export interface NodeReadings {
  readonly ready: boolean;
  /** In the whole cluster, including the metadata group. */
  readonly partitions: number;
  /** Of the replicas here, those in doubt and those being removed among them; with the metadata group. */
  readonly replicas: readonly ReplicaStatus[];
  /** Of all groups together. */
  readonly queues: ReplicaQueues;
  readonly electionsStarted: number;
  readonly electionsWon: number;
  readonly pendingBytes: number;
  /** Of clients, led here; and so many at most, Infinity as long as the disk keeps up. */
  readonly writesUnderWay: number;
  readonly writesUnderWayMax: number;
  /** That wait to be taken on until the log's disk, which stands still, goes on. */
  readonly writesStalled: number;
  readonly snapshots: SnapshotReadings;
  readonly watchers: number;
  readonly watchQueuedBytes: number;
  /** In the partitions that this node leads. */
  readonly leasesActive: number;
  readonly leasesExpired: number;
  /** Requests that had to wait for a key that a transaction had locked. */
  readonly lockWaits: number;
  readonly transactions: TransactionReadings;
  readonly lockWaiters: number;
  readonly lockGrants: number;
  /** By the name of the quota. */
  readonly quotaRefusals: Readonly<Record<string, number>>;
  readonly featureLevels: { readonly active: number; readonly supported: number };
  readonly replication: { readonly target: number; readonly achieved: number };
  readonly restoredKeys: number;
  readonly revokedCertificates: number;
  readonly auth: AuthReadings;
  /** `succeededAt` is wall time in ms, or 0. */
  readonly backups: { readonly succeededAt: number; readonly open: number };
  readonly peers: readonly PeerReading[];
}

/** Transactions that span partitions: totals of those coordinated here, and the records of the partitions led here. */
export interface TransactionReadings {
  readonly committed: number;
  readonly failed: number;
  readonly unknown: number;
  readonly retried: number;
  readonly unresolved: number;
  readonly oldestMs: number;
}

export interface AuthReadings {
  readonly required: boolean;
  readonly expiring: readonly { readonly id: string; readonly expiresAtMs: number }[];
  /** Undefined before the first confirmation. */
  readonly policyAgeMs: number | undefined;
  readonly requests: Readonly<Record<string, number>>;
  readonly auditSuppressed: Readonly<Record<string, number>>;
}

export interface PeerReading {
  readonly nodeId: string;
  readonly connected: boolean;
  /** On both lanes. */
  readonly queuedBytes: number;
  readonly droppedMessages: number;
}
