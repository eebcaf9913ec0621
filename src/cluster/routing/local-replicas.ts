/** The replicas of this node, as the router sees them. */
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Moved, Origin, ReplicaOutcome, Restoring } from '../replica/outcomes.ts';
import type { PeerStamp } from '../stamps/confirmers.ts';
import type { AppliedRead } from '../replica/read/applied-read.ts';
import type { Account } from '../scheduler/account.ts';
import type { LeaderRequest, StaleValue } from './requests.ts';
import type { ReadRequest } from './shared-read-messages.ts';

export interface LocalReplicas {
  hosts(partition: PartitionId): boolean;
  /** The leader known to the local replica. Undefined if it knows none, or if there is no local replica. */
  leader(partition: PartitionId): LeaderHint | undefined;
  /** Runs the request on the local replica and responds by `deadlineAt`. The replica takes over a write's body. */
  execute(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    account?: Account,
  ): Promise<ReplicaOutcome>;
  /** Reads the local replica's state. Undefined if there is no local replica, or if it has never had any state. */
  staleRead(partition: PartitionId, key: Uint8Array): StaleValue | Restoring | Moved | undefined;
  /** Whether the local replica has a state, but is catching up with its leader. */
  isCatchingUp?(partition: PartitionId): boolean;
  /** Defined if `staleRead` would block on the disk, or must wait for its turn. Resolves before `deadlineAt`. */
  beforeStaleRead?(partition: PartitionId, key: Uint8Array, deadlineAt: number): Promise<unknown> | undefined;
}

export interface RoutedReplicas extends LocalReplicas {
  /** Like `execute`, but without a promise, for the hot path. `answer` is called once. */
  perform(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    answer: (outcome: ReplicaOutcome) => void,
    account?: Account,
  ): void;
}

export interface StampedRead {
  readonly deadlineAt: number;
  readonly stamp: PeerStamp | undefined;
  readonly account?: Account | undefined;
}

export interface StampedReplicas extends LocalReplicas {
  /** Whether the local replica leads, and the term stamp of `nodeId` can confirm that. */
  isConfirmableBy(partition: PartitionId, nodeId: NodeId): boolean;
  /** A linearizable read, which needs no round if `stamp` confirms the leader. `answer` is called once. */
  read(
    partition: PartitionId,
    request: ReadRequest,
    options: StampedRead,
    answer: (outcome: ReplicaOutcome) => void,
  ): void;
}

export type LeaderAppliedRead = AppliedRead & { readonly origin: Origin };
