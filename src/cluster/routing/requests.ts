/** The requests that the router delivers to a partition, and their outcomes. */
import type { KeyBounds } from '../../core/kv/key-bounds.ts';
import type { LeaseQuery } from '../../core/kv/leases.ts';
import type { RangeRefusal, UnchangedQuery, RangeStatus } from '../../core/kv/range-comparisons.ts';
import type { CommandResult, KeyRange, RangePage, ValueRecord } from '../../core/kv/types.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Term } from '../../core/raft/types.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import type { ChangePoint } from '../replica/change-log.ts';
import type { Lineage, WholeRange } from '../replica/lineage.ts';
import type { PointQuery, Tentative } from '../replica/pending.ts';
import type { Collected, CollectQuery } from '../replica/read/atomic-reads.ts';
import type { RangeCondition } from '../replica/write/range-guards.ts';
import type { Account } from '../scheduler/account.ts';

export type KvRequest =
  | ({ readonly type: 'read'; readonly key: Uint8Array } & LockWait)
  /** Reads from any replica whose state is at most `stalenessMsMax` old. */
  | { readonly type: 'stale'; readonly key: Uint8Array; readonly stalenessMsMax: number }
  /** Reads one partition's share of a key range. Keys are placed by hash, so every partition may have a share. */
  | ({ readonly type: 'range'; readonly partition: PartitionId; readonly range: KeyRange } & LockWait &
      WholeRange &
      Tentative)
  /** Asks for a log position at or after every write that was acknowledged before this request. */
  | (PointQuery & { readonly partition: PartitionId })
  /** Compares key ranges with their state at earlier positions. The outcome is a `point` with a verdict. */
  | (UnchangedQuery & { readonly partition: PartitionId } & WholeRange)
  /** Evaluates a share of a read-only transaction. The outcome is `done`. */
  | (CollectQuery & { readonly partition: PartitionId } & LockWait)
  /** Reads lease records. The outcome is `done`. */
  | ({ readonly type: 'leases'; readonly partition: PartitionId; readonly query: LeaseQuery } & WholeRange & Tentative)
  /** `key` selects the partition. `body` is the encoded command, which is encoded only once. */
  | ({ readonly type: 'write'; readonly key: Uint8Array; readonly body: Buffer } & LockWait & InTerm)
  /** A command that need not name a key. */
  | ({ readonly type: 'write'; readonly partition: PartitionId; readonly body: Buffer } & LockWait &
      InTerm &
      Conditional);

interface InTerm {
  /** Only this node may append the write, as the leader of this term. See `WriteConditions`. */
  readonly term?: number;
}

interface Conditional {
  /** The leader appends the write only if these ranges hold. Otherwise the outcome is a `conflict` with `ranges`. */
  readonly ifUnchanged?: RangeCondition;
}

interface LockWait {
  /** Fails with a `stalled` conflict instead of waiting for a stalled transaction. */
  readonly failOnStall?: boolean | undefined;
}

/** The requests that only a leader can serve. */
export type LeaderRequest = Exclude<KvRequest, { type: 'stale' }>;

export interface RequestOptions {
  /** If another node is the leader: return `not_leader`, or forward the request. */
  readonly route: 'redirect' | 'forward';
  /** On the monotonic clock. */
  readonly deadlineAt: number;
  /** How many times the request has been forwarded. Forwarding stops at `limits.hopsMax`. */
  readonly hops: number;
  /** Pays for the work at the leader. Default: that node's own account. */
  readonly account?: Account | undefined;
  /**
   * Sends a request with a key to this partition only. Without it, the request follows its key to a split's child, which
   * is right only for a command that has one key and names no lease.
   */
  readonly partition?: PartitionId | undefined;
  /** A peer has forwarded the request, and handles a split itself. */
  readonly isFromPeer?: true;
  /** The term stamp with which that peer forwarded a read. */
  readonly stamp?: PeerStamp | undefined;
}

/** The replica that served a request. */
export interface Origin {
  readonly partition: PartitionId;
  readonly term: Term;
  /** The leader, except for stale reads. */
  readonly nodeId: NodeId;
}

export function isSameLeadership(one: Origin, other: Origin): boolean {
  return one.partition === other.partition && one.term === other.term && one.nodeId === other.nodeId;
}

/** The outcome of a request. A write was certainly not applied unless it is `done`, `unknown` or `in_progress`. */
export type KvOutcome =
  | {
      readonly type: 'value';
      readonly origin: Origin;
      readonly record: ValueRecord | undefined;
      /** The log time of the response, in ms. It converts the record's `expiresAt` to wall time. */
      readonly logTime: number;
    }
  | StaleValue
  /** No reachable replica is fresh enough. */
  | { readonly type: 'too_stale'; readonly partition: PartitionId; readonly detail: string }
  | {
      readonly type: 'values';
      readonly origin: Origin;
      readonly page: RangePage;
      readonly logTime: number;
    }
  | {
      readonly type: 'point';
      readonly origin: Origin;
      readonly point: ChangePoint;
      /** See `PointQuery.reportsLocks`. */
      readonly locked?: readonly KeyBounds[];
      /** The result of an `unchanged` read as of `point`. */
      readonly verdict?: RangeStatus;
      /** The partition's splits up to `point`. */
      readonly lineage?: Lineage;
    }
  | {
      readonly type: 'done';
      readonly origin: Origin;
      readonly result: Exclude<CommandResult, { type: 'wrong_epoch' }>;
      readonly logTime: number;
      /** The request is a retry, and this is the stored result of the first attempt. */
      readonly replayed: boolean;
      /** Only for a `collect`. */
      readonly collected?: Collected;
    }
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint; readonly http: string }
  | { readonly type: 'no_leader'; readonly partition: PartitionId; readonly detail: string; readonly moved?: undefined }
  | Moved
  | {
      readonly type: 'overloaded';
      readonly partition: PartitionId;
      readonly detail: string;
      /** How long the work already admitted will keep the node busy. */
      readonly retryAfterMs: number;
      /** Set if the connection to the leader is overloaded, not the leader itself. Peers ignore it. */
      readonly congested?: true;
    }
  /** A replica of the partition has too little disk space for a write that adds data. */
  | { readonly type: 'disk_full'; readonly partition: PartitionId; readonly detail: string }
  | { readonly type: 'partition_stopped'; readonly partition: PartitionId; readonly detail: string }
  | Restoring
  /** A transaction has locked `key`, and the request cannot get it in time. */
  | {
      readonly type: 'conflict';
      readonly partition: PartitionId;
      readonly key?: Uint8Array;
      /** The request did not wait, because of `failOnStall`. */
      readonly stalled?: true;
      /** The write did not wait for a key, but was refused because of its `ifUnchanged`. */
      readonly ranges?: RangeRefusal;
    }
  | { readonly type: 'shutting_down' }
  /** The write may be applied once, now or later, or never. */
  | { readonly type: 'unknown'; readonly partition: PartitionId; readonly detail: string }
  /** Like `unknown`, for a retry whose first attempt is still in flight. */
  | { readonly type: 'in_progress'; readonly partition: PartitionId; readonly detail: string };

/**
 * The partition does not own what the request names, because of a split. The router returns it only once this node's map
 * knows that split, so the caller can plan again at once. A caller that does not reports a retryable error.
 */
export interface Moved {
  readonly type: 'no_leader';
  readonly partition: PartitionId;
  readonly detail: string;
  /** Without children, the partition is itself a child that is not open yet. */
  readonly moved: Lineage;
}

export function isMoved(outcome: { readonly type: string; readonly moved?: Lineage | undefined }): outcome is Moved {
  return outcome.moved !== undefined;
}

/** The partition is closed to clients until a restore has finished or is aborted. */
export interface Restoring {
  readonly type: 'restoring';
  readonly partition: PartitionId;
}

/** The result of a stale read, from a replica that need not be the leader. */
export interface StaleValue {
  readonly type: 'stale_value';
  readonly origin: Origin;
  readonly record: ValueRecord | undefined;
  readonly logTime: number;
  /** The result reflects every write that was committed at least this long ago. */
  readonly stalenessMs: number;
  /** The replica has not caught up with a leader since it started, so the age comes from wall clocks and is no bound. */
  readonly estimated: boolean;
  /** The replica is catching up, so another one may be much fresher. */
  readonly catchingUp?: true;
}

/** Receives the outcome of a request. Exactly one of the two functions is called, once. */
export interface OutcomeCallbacks<Outcome = KvOutcome> {
  readonly answer: (outcome: Outcome) => void;
  /** Called for a bug or an I/O failure, where a promise would be rejected. */
  readonly fail: (error: unknown) => void;
}
