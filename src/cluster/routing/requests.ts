/** The requests that the router delivers to a partition, and their outcomes. */
import type { LeaseQuery } from '../../core/kv/leases.ts';
import type { UnchangedQuery } from '../../core/kv/range-comparisons.ts';
import type { KeyRange, ValueRecord } from '../../core/kv/types.ts';
import type { LeaderHint, PartitionId } from '../../core/ports/ids.ts';
import type { Moved, Origin, ReplicaOutcome } from '../replica/outcomes.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import type { Lineage, WholeRange } from '../replica/lineage.ts';
import type { Checked, CollectQuery, PointQuery, Tentative } from '../replica/pending.ts';
import type { RangeCondition } from '../replica/write/range-guards.ts';
import type { Account } from '../scheduler/account.ts';

export type KvRequest =
  | ({ readonly type: 'read'; readonly key: Uint8Array } & LockWait)
  /** Reads from any replica whose state is at most `stalenessMsMax` old. */
  | { readonly type: 'stale'; readonly key: Uint8Array; readonly stalenessMsMax: number }
  /** Reads one partition's share of a key range. Keys are placed by hash, so every partition may have a share. */
  | ({ readonly type: 'range'; readonly partition: PartitionId; readonly range: KeyRange } & LockWait &
      WholeRange &
      Tentative &
      Checked)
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

export function isSameLeadership(one: Origin, other: Origin): boolean {
  return one.partition === other.partition && one.term === other.term && one.nodeId === other.nodeId;
}

/** The outcome of a routed request: that of a replica, or one that only the router can give. */
export type KvOutcome =
  | Exclude<ReplicaOutcome, { type: 'not_leader' }>
  | StaleValue
  /** No reachable replica is fresh enough. */
  | { readonly type: 'too_stale'; readonly partition: PartitionId; readonly detail: string }
  /** A redirect. */
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint; readonly http: string }
  | { readonly type: 'no_leader'; readonly partition: PartitionId; readonly detail: string; readonly moved?: undefined }
  | { readonly type: 'partition_stopped'; readonly partition: PartitionId; readonly detail: string }
  | { readonly type: 'shutting_down' };

export function isMoved(outcome: { readonly type: string; readonly moved?: Lineage | undefined }): outcome is Moved {
  return outcome.moved !== undefined;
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
