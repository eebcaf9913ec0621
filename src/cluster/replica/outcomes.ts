/** The outcomes of the requests to a replica. The router passes most of them on to its caller unchanged. */
import type { KeyBounds } from '../../core/kv/key-bounds.ts';
import type { RangeRefusal, RangeStatus } from '../../core/kv/range-comparisons.ts';
import type { RangeRecord } from '../../core/kv/range-record.ts';
import type { CommandResult, RangePage, ValueRecord } from '../../core/kv/types.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Term } from '../../core/raft/types.ts';
import type { ChangePoint } from './change-log.ts';
import type { Lineage } from './lineage.ts';

/** A write was certainly not applied unless its outcome is `done`, `unknown` or `in_progress`. */
export type ReplicaOutcome =
  | {
      readonly type: 'value';
      readonly origin: Origin;
      readonly record: ValueRecord | undefined;
      /** The log time of the response, in ms. It converts the record's `expiresAt` to wall time. */
      readonly logTime: number;
    }
  | { readonly type: 'values'; readonly origin: Origin; readonly page: RangePage; readonly logTime: number }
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
  /** `hint` is the leader that the replica knows, if any. */
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint | undefined }
  | Moved
  | Restoring
  | Overloaded
  /** A replica of the partition has too little disk space for a write that adds data. */
  | { readonly type: 'disk_full'; readonly partition: PartitionId; readonly detail: string }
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
  /** The write may be applied once, now or later, or never. */
  | { readonly type: 'unknown'; readonly partition: PartitionId; readonly detail: string }
  /** Like `unknown`, for a retry whose first attempt is still in flight. */
  | { readonly type: 'in_progress'; readonly partition: PartitionId; readonly detail: string };

/** The replica that served a request. */
export interface Origin {
  readonly partition: PartitionId;
  readonly term: Term;
  /** The leader, except for stale reads. */
  readonly nodeId: NodeId;
}

/** The versions of a share's keys in one committed state of their partition. */
export interface ObservedVersions extends ChangePoint {
  /** For each key its revision, and its expiry time, which a touch changes alone. Both are 0 for an absent key. */
  readonly versions: readonly number[];
}

/** Accompanies a `prepared` result, although nothing is prepared. */
export interface Collected extends ObservedVersions {
  /** No key has changed since the query's `previous`. */
  readonly isUnchanged: boolean;
}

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

/** The partition is closed to clients until a restore has finished or is aborted. */
export interface Restoring {
  readonly type: 'restoring';
  readonly partition: PartitionId;
}

export interface Overloaded {
  readonly type: 'overloaded';
  readonly partition: PartitionId;
  readonly detail: string;
  /** How long the work already admitted will keep the node busy. */
  readonly retryAfterMs: number;
  /** Set if the connection to the leader is overloaded, not the leader itself. Peers ignore it. */
  readonly congested?: true;
  /** Set by the node of a read that has waited for a cut until its deadline. */
  readonly awaitsCut?: true;
}

/** Whether a write's entry was committed. The state machine may still have found its keys moved or being restored. */
export function isCommitted({ type }: ReplicaOutcome): boolean {
  return type === 'done' || type === 'no_leader' || type === 'restoring';
}

export interface OutcomesOptions {
  readonly partition: PartitionId;
  readonly nodeId: NodeId;
  readonly term: () => number;
  /** Undefined once the replica has stopped: the leader that it knew last may be itself. */
  readonly leader: () => LeaderHint | undefined;
  readonly range: () => RangeRecord;
  /** The disk time that the node's writes in flight need. */
  readonly diskWaitMs: () => number;
}

/** Builds the outcomes of one replica. */
export class Outcomes {
  readonly partition: PartitionId;
  readonly #options: OutcomesOptions;

  constructor(options: OutcomesOptions) {
    this.partition = options.partition;
    this.#options = options;
  }

  origin(term = this.#options.term()): Origin {
    return { partition: this.partition, term: term as Term, nodeId: this.#options.nodeId };
  }

  /** `term` is that of the command's entry. Default: the current one. */
  done(result: CommandResult, logTime: number, replayed = false, term?: number): ReplicaOutcome {
    // The range changed before the command was applied, so it had no effect.
    if (result.type === 'wrong_epoch') return this.moved();
    if (result.type === 'restoring') return this.restoring();
    return { type: 'done', origin: this.origin(term), result, logTime, replayed };
  }

  notLeader(): ReplicaOutcome {
    return { type: 'not_leader', partition: this.partition, hint: this.#options.leader() };
  }

  moved(): Moved {
    const { partition } = this;
    const { revisionBase, children } = this.#options.range();
    const detail = `partition ${partition} is taking part in a split; retry`;
    return { type: 'no_leader', partition, detail, moved: { revisionBase, children } };
  }

  restoring(): Restoring {
    return { type: 'restoring', partition: this.partition };
  }

  overloaded(detail: string): Overloaded {
    const retryAfterMs = Math.ceil(this.#options.diskWaitMs());
    return { type: 'overloaded', partition: this.partition, detail, retryAfterMs };
  }

  rangesRefused(ranges: RangeRefusal): ReplicaOutcome {
    return { type: 'conflict', ranges, partition: this.partition };
  }

  unknown(detail: string): ReplicaOutcome {
    return { type: 'unknown', partition: this.partition, detail };
  }
}
