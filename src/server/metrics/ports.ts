/**
 * The types through which other modules report to `/metrics` without depending on Prometheus. Every label value comes
 * from a fixed set or from the cluster's membership.
 */
import type { Survival } from '../../topology/survival.ts';
import type { PartitionCounts } from '../../cluster/admin/history-buffer.ts';
import type { GroupReadings } from '../../cluster/host/group-host.ts';
import type { ErrorCode } from '../../api/errors.ts';

/** The simple routes count as get, put or delete. `none`: the response was sent before routing. */
export type OperationLabel =
  | 'get'
  | 'put'
  | 'delete'
  | 'scan'
  | 'count'
  | 'snapshot'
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

/** Derived from the response's status. `gone`: the client disconnected before the response. */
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

/** Called for every request, so it must be cheap. */
export interface RequestMeter {
  /** `ms` runs from the request's headers until the response is written, or until its stream starts. */
  responded(operation: OperationLabel, outcome: RequestOutcome, ms: number): void;
  /** One operation or transaction within a `batch` or `batches` request has ended. */
  batched(operation: BatchedOperation, outcome: RequestOutcome): void;
  refused(code: ErrorCode): void;
  /** A request took longer than `limits.slowRequestMs`. */
  slow(): void;
  /** A connection was refused because too many are open. */
  connectionRefused(): void;
}

/** The HTTP server's state at a scrape. */
export interface HttpReadings {
  readonly requests: number;
  readonly connections: number;
  readonly plaintextConnections: number;
}

export interface Exposition {
  readonly contentType: string;
  readonly text: string;
}

export interface HttpMetrics {
  readonly requests: RequestMeter;
  /** Sets the function that each scrape calls. */
  followHttp(readings: () => HttpReadings): void;
  /** Reads the current values, without contacting other nodes. */
  scrape(): Promise<Exposition>;
}

/** The node's state at a scrape. Totals only increase, and restart at zero with the node. */
export interface NodeReadings extends GroupReadings {
  readonly ready: boolean;
  /** In the whole cluster, including the metadata group. */
  readonly partitions: number;
  /** In the whole cluster, since it was created. */
  readonly splits: { readonly running: number; readonly finished: number };
  /** In the whole cluster, by cause. */
  readonly splitsAbandoned: { readonly cancelled: number; readonly disk: number };
  /** In the whole cluster. Empty unless this node leads the metadata group. */
  readonly waitingChanges: readonly { readonly type: string; readonly cause: string }[];
  /** A partition that no operation has reached is absent. */
  readonly partitionCounts: readonly PartitionCounts[];
  readonly pendingBytes: number;
  /** The data directory's file system. Undefined while it cannot be measured. */
  readonly disk: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  readonly diskFreeBytesMin: number;
  /** Keys, by the outcome of their prefetch. */
  readonly prefetches: Readonly<Record<string, number>>;
  /** In-flight client writes at local leaders, and their limit, which is Infinity while the disk keeps up. */
  readonly writesUnderWay: number;
  readonly writesUnderWayMax: number;
  readonly watchers: number;
  readonly watchQueuedBytes: number;
  /** In the partitions that this node leads. */
  readonly leasesActive: number;
  readonly leasesExpired: number;
  readonly transactions: TransactionReadings;
  /** Validations of marks and snapshot pages, by their result. */
  readonly rangeChecks: Readonly<Record<string, number>>;
  /** Read-only transactions that were tried without locks, by their path. */
  readonly atomicReads: Readonly<Record<string, number>>;
  readonly lockWaiters: number;
  readonly lockGrants: number;
  /** By the name of the quota. */
  readonly quotaRefusals: Readonly<Record<string, number>>;
  readonly featureLevels: { readonly active: number; readonly supported: number };
  readonly replication: { readonly target: number; readonly achieved: number };
  readonly survival: Survival;
  readonly brokenLinks: number;
  readonly isWaitingToStop: boolean;
  /** By the id of each connected peer. */
  readonly roundTripsMs: Readonly<Record<string, number>>;
  readonly unfitToLead: readonly { readonly nodeId: string; readonly cause: string }[];
  readonly restoredKeys: number;
  readonly revokedCertificates: number;
  readonly auth: AuthReadings;
  /** The times are wall time in ms, or 0. */
  readonly backups: {
    readonly succeededAt: number;
    readonly storedAt: number;
    readonly isContinuousRequested: boolean;
    readonly open: number;
  };
  readonly instantReads: {
    /** By the way in which they were found. */
    readonly instants: Readonly<Record<string, number>>;
    readonly expiredReads: number;
    readonly openViews: number;
    /** By the limit that closed them. */
    readonly closed: Readonly<Record<string, number>>;
    readonly cuts: { readonly taken: number; readonly failed: number; readonly pausedMs: number };
  };
  readonly sentToPeers: { readonly messages: number; readonly writes: number; readonly bytes: number };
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
  /** On both connections to the peer. */
  readonly queuedBytes: number;
  readonly droppedMessages: number;
}
