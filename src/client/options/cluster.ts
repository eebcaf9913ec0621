/** Option and result types of `store.cluster`. */
import type { CallOptions, Survival } from '../options.ts';

export interface ChangeOptions extends CallOptions {
  /** Returns the plan without changing anything. Default false. */
  readonly dryRun?: boolean;
}

export interface NewNode {
  readonly nodeId: string;
  /** The client URL: `http://host:port`. */
  readonly http: string;
  /** The peer address: `host:port`. */
  readonly peer: string;
  readonly labels?: Readonly<Record<string, string>>;
  /** The share of replicas relative to other nodes: above 0, at most 1,000. Default 1. */
  readonly weight?: number;
}

export interface PlannedMove {
  readonly partition: number;
  /** Null if the move only adds a replica. */
  readonly from: string | null;
  /** Null if the move only removes a replica. */
  readonly to: string | null;
  /** The last known size of the partition's keys and values. */
  readonly bytes: number;
}

export interface Plan {
  readonly moves: readonly PlannedMove[];
  /** The number of replicas to move. */
  readonly replicas: number;
  readonly bytes: number;
  /** The fraction of all replicas that this plan moves, 0 to 1. `ideal` is the minimum for any plan. */
  readonly fraction: number;
  readonly ideal: number;
  /** Human-readable warnings about reduced fault tolerance during or after the change. */
  readonly risks: readonly string[];
  /** Only for a change of the partitions. For `cancelSplits`, the splits that are cancelled. */
  readonly splits?: readonly PlannedSplit[];
  /** Once the moves have finished. Only for a change that places replicas. */
  readonly survival?: Survival;
}

export interface PlannedSplit {
  readonly partition: number;
  /** The id that the new partition is expected to get. */
  readonly child: number;
  /** An estimate of the keys and values that are copied. */
  readonly bytes: number;
}

/** Give at least one of the two. The other stays as it is. */
export interface PartitioningChange {
  /** Splits the widest ranges until there are this many partitions, up to 4,096. */
  readonly count?: number | undefined;
  /** Whether the cluster splits by itself as its data or its load grows. */
  readonly auto?: boolean | undefined;
}

export interface Partitioning {
  /** The partitions that serve keys. */
  readonly count: number;
  /** The count that the cluster is working towards. */
  readonly target: number;
  readonly auto: boolean;
  /** A human-readable reason, if a split is due and has not begun. */
  readonly blockedBy?: string;
  /** Describes a split that is postponed on purpose, or says why `auto` does not split for additional nodes. */
  readonly notice?: string;
  readonly splits: readonly Split[];
  /** The splits that were abandoned in the last hour. Absent if there are none. */
  readonly abandoned?: readonly AbandonedSplit[];
}

export interface AbandonedSplit {
  /** It has kept all its keys. */
  readonly partition: number;
  /** No partition will ever have this id. */
  readonly child: number;
  /** `disk`: a node was running out of space. Later releases may add causes. */
  readonly cause: 'cancelled' | 'disk';
  readonly at: Date;
}

export interface CancelSplitsOptions extends ChangeOptions {
  /** The partition that is being split, or the new one. Default: all splits. */
  readonly partition?: number;
}

/** A split in progress. */
export interface Split {
  readonly partition: number;
  /** The new partition. */
  readonly child: number;
  /** From `prune` on, the new partition serves its keys, and the old one deletes its copies. */
  readonly step: 'copy' | 'prune';
  /** The progress of the step, 0 to 1. */
  readonly progress: number;
  readonly since: Date;
  /** A human-readable reason, if the split is blocked. */
  readonly blockedBy?: string;
  /** Writes are being slowed, so that the copy can catch up. */
  readonly slowsWrites?: boolean;
}

/** A running or queued replica move. */
export interface Operation {
  readonly partition: number;
  readonly reason: 'join' | 'drain' | 'replace' | 'repair' | 'balance' | 'purge';
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly step: 'waiting' | 'learner' | 'catch_up' | 'voters' | 'leave' | 'record';
  /** The catch-up progress of the new replicas, 0 to 1. */
  readonly progress: number;
  /** The number of log entries by which the new replicas lag. */
  readonly lag: number;
  readonly since: Date;
  /** A human-readable reason, if the move is blocked. */
  readonly blockedBy: string | undefined;
}

/** A change of the cluster that is getting nowhere. */
export interface WaitingChange {
  /** `drain`, `removal`, `join`, `repair`, `replicas`, `move` or `split`. Later releases may add types. */
  readonly type: string;
  /** Names the change, like "the drain of n2". */
  readonly subject: string;
  /** The node that drains, is removed or joins. */
  readonly node?: string;
  /** The partitions in which it waits. 0 is the metadata group. */
  readonly partitions: readonly number[];
  /** `node_down`, `disk_space`, `no_node`, `no_leader`, `no_link`, `snapshot`, `too_slow` or `other`. */
  readonly cause: string;
  /** The cause in words. */
  readonly detail: string;
  readonly remedy: string;
}

export interface StopDecision {
  readonly mayStop: boolean;
  /** The node must wait, and every member has asked to stop, as in a shutdown of the cluster. */
  readonly allStopping: boolean;
  /** Why the node must not stop yet, in words that may change. */
  readonly reason?: string;
}

export interface LeaderMoved {
  readonly leader: string;
  readonly term: number;
}

/** The feature levels of the cluster, as the responding node sees them. */
export interface UpgradeStatus {
  /** `pending`: not finalized. `raising`: finalizing has begun, and waits for the members in `blockers`. */
  readonly state: 'finalized' | 'raising' | 'pending';
  readonly activeLevel: number;
  /** The highest level of the responding node's version, which finalizing activates. */
  readonly supportedLevel: number;
  readonly features: readonly { readonly name: string; readonly level: number; readonly enabled: boolean }[];
  readonly nodes: readonly NodeUpgradeStatus[];
  /** Human-readable reasons why the upgrade cannot be finalized now. */
  readonly blockers: readonly string[];
}

/** The levels are null if the node is unreachable. */
export interface NodeUpgradeStatus {
  readonly nodeId: string;
  readonly reachable: boolean;
  readonly supportedLevel: number | null;
  /** A version that does not support this level refuses the node's data directory. */
  readonly promisedLevel: number | null;
  readonly activeLevel: number | null;
}

export interface KeyLocation {
  /** The hash of the key, or of its `{tag}`. */
  readonly hash: number;
  readonly partition: number;
  /** Null if the responding node knows of no leader. */
  readonly leader: string | null;
  readonly replicas: readonly string[];
}

/** `counts[i]` values were above `bounds[i - 1]` and at most `bounds[i]`. The last count is above all bounds. */
export interface Histogram {
  readonly bounds: readonly number[];
  readonly counts: readonly number[];
}

/** A node that is unreachable or still joining has only `id` and `reachable`. Counters restart with a node. */
export interface NodeStats {
  readonly id: string;
  readonly reachable: boolean;
  /** Present while the node has no data and waits to join. It then reports no figures. */
  readonly noData?: boolean;
  readonly version?: string;
  readonly uptimeMs?: number;
  /** The node's clock, in milliseconds since the Unix epoch. */
  readonly timeMs?: number;
  readonly memoryBytes?: number;
  /** The node's setting `placement.leaders`. */
  readonly leaders?: 'spread' | 'together';
  /** The node's setting `labels.zone`, which may not be in effect yet. */
  readonly zone?: string;
  /** The node's setting `placement.leaderZones`, unless it is empty. */
  readonly leaderZones?: readonly string[];
  /** The node's LevelDB tables, and the numbers of keys and tables beyond which requests slow down. */
  readonly storage?: { readonly cachedKeysMax: number; readonly tables: number; readonly openTablesMax: number };
  /** The keys prefetched since the start, and the data device's read-ahead. Absent if that is unknown. */
  readonly diskReads?: { readonly prefetches: number; readonly readAheadBytes: number };
  readonly disk?: {
    readonly freeBytes: number;
    readonly totalBytes: number;
    /** Equal for nodes that share the file system. It can change. */
    readonly fileSystemId?: string;
  };
  /** Absent if the free space is unknown. */
  readonly space?: {
    /** The free space that moves may use: that above the node's reserve and margin. It can be negative. */
    readonly spareBytes: number;
    /** An estimate of the node's replicas on disk, without their logs. */
    readonly replicaBytes: number;
    /** The node's setting `storage.compression`. */
    readonly compression: boolean;
  };
  /** The shortest recent round trip to each connected peer, by node id. */
  readonly roundTripsMs?: Readonly<Record<string, number>>;
  /** The nodes that leaders are kept off, if there are any, and for how much longer if they stay well. */
  readonly unfitToLead?: readonly { readonly nodeId: string; readonly cause: string; readonly remainingMs: number }[];
  /** The number of the node's replicas whose scrub is overdue, and the oldest. Absent if there is none. */
  readonly overdueScrubs?: {
    readonly count: number;
    readonly partition: number;
    readonly ageMs: number;
    /** `slow`, `left_out` or `failing`. More may be added. */
    readonly cause: string;
    readonly detail?: string;
  };
  readonly routing?: 'redirect' | 'forward';
  /** As in the node's `/readyz`. It is ready if there are no reasons. */
  readonly readiness?: {
    readonly reasons: readonly string[];
    readonly warnings: readonly string[];
    readonly diskStalledMs?: number;
  };
  /** The members to which the node has no connection, and those that have none to it, if there are any. */
  readonly missingConnections?: { readonly to: readonly string[]; readonly from: readonly string[] };
  /** The nodes of other clusters that keep dialing the node, or run at a member's address, if there are any. */
  readonly otherClusters?: readonly { readonly nodeId: string; readonly clusterId: string }[];
  readonly descriptors?: { readonly open: number; readonly limit: number };
  /** When the node's certificate or one of its issuers expires, whichever is first. Absent without TLS. */
  readonly certificate?: { readonly expiresAt: Date };
  /** Whether the TLS files on disk are unusable, and key hashes of the certificate's CAs and of the trusted ones. */
  readonly tls?: {
    readonly reloadFailed: boolean;
    readonly issuers: readonly string[];
    readonly authorities: readonly string[];
  };
  /** The unexpired tokens that the node last knew. `expiring` lists up to 50: admin tokens, then the next to expire. */
  readonly auth?: {
    readonly required: boolean;
    readonly adminTokens: number;
    readonly expiring: readonly { readonly id: string; readonly admin: boolean; readonly expiresAt: Date }[];
    /** The token in the node's `auth.joinTokenFile`. A `replaced` secret works until its rotation's overlap ends. */
    readonly joinToken?: 'valid' | 'replaced' | 'refused' | 'unreadable';
  };
  /** Requests for data. Watches, monitoring and administration do not count. */
  readonly requests?: { readonly total: number; readonly errors: number; readonly seconds: Histogram };
  /** Synced writes of the Raft log. */
  readonly fsync?: { readonly seconds: Histogram };
  /** Requests that waited for a locked key, and the unfinished transactions of the partitions that the node leads. */
  readonly transactions?: { readonly conflicts: number; readonly unresolved: number; readonly oldestMs: number };
}

export interface HistoryOptions extends CallOptions {
  /** How far to look back: a number of seconds or a duration such as `"5m"`. Default and maximum: 30 minutes. */
  readonly last?: number | string;
}

export interface HistoryFigures {
  /** Operations on data. Those in a batch count one by one. */
  readonly operationsPerSecond: number;
  /** The operations that failed with 429 or a 5xx status. */
  readonly errorsPerSecond: number;
  readonly memoryBytes: number;
  /** Absent without requests. */
  readonly requestP99Ms?: number;
  /** Absent without synced writes to the Raft log. */
  readonly fsyncP99Ms?: number;
  /** The share of time, up to 1, in which the node's main thread was busy. */
  readonly eventLoopUtilization?: number;
}

export interface HistorySample {
  /** The end of the interval. */
  readonly at: Date;
  /** The sums over `nodes`, and their highest percentiles and utilization. */
  readonly total: HistoryFigures;
  /** A node's samples are lost when it stops. */
  readonly nodes: readonly (HistoryFigures & {
    readonly id: string;
    /** The cores that CPU affinity and cgroup quotas allow the node. Only on Linux. */
    readonly cores?: number;
    /** How many of `cores` no process used, on average. */
    readonly idleCores?: number;
  })[];
  /** The nodes that their peers had lost at any time in the interval. */
  readonly unreachable: readonly string[];
}

export interface PartitionLoad {
  readonly id: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
}

export interface ClusterHistory {
  readonly intervalMs: number;
  /** Oldest first. */
  readonly samples: readonly HistorySample[];
  /** The load of the last 15 seconds, busiest first, without idle partitions. */
  readonly partitions: readonly PartitionLoad[];
  /** Members that are not included, because they are unreachable or still joining. */
  readonly missing: readonly string[];
}

export interface EventsOptions extends CallOptions {
  /** The maximum number of events, from 1 to 1,000. Default 100. */
  readonly limit?: number;
}

export interface ClusterEvent {
  readonly at: Date;
  /** Later releases may add types. */
  readonly type: 'election' | 'move' | 'split' | 'member' | 'node_down' | 'node_up';
  readonly partition?: number;
  readonly node?: string;
  /** A human-readable description of the whole event. */
  readonly detail: string;
}

export interface RevokeCertificateOptions extends ChangeOptions {
  /** Revokes the certificate even if a partition loses its majority. Default false. */
  readonly force?: boolean;
}

/** Serial numbers are upper-case hexadecimal, without leading zeros. */
export interface CertificateStatus {
  /** `serial` is null for a member that is unreachable or has no peer TLS. */
  readonly nodes: readonly { readonly nodeId: string; readonly reachable: boolean; readonly serial: string | null }[];
  /** `nodeId` is the member that used the certificate when it was revoked, if one did. */
  readonly revoked: readonly { readonly serial: string; readonly nodeId: string | null; readonly revokedAt: Date }[];
}
