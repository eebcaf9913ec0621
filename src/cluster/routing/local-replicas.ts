/** The replicas of this node, as the router sees them. */
import type { LeaderHint, PartitionId } from '../../core/ports/ids.ts';
import type { KvOutcome, LeaderRequest, Restoring, StaleValue } from './requests.ts';

export interface LocalReplicas {
  hosts(partition: PartitionId): boolean;
  /** The leader known to the local replica. Undefined if it knows none, or if there is no local replica. */
  leader(partition: PartitionId): LeaderHint | undefined;
  /** Runs the request on the local replica and responds by `deadlineAt`. The replica takes over a write's body. */
  execute(partition: PartitionId, request: LeaderRequest, deadlineAt: number): Promise<LocalOutcome>;
  /** Reads the local replica's state. Undefined if there is no local replica, or if it has never had any state. */
  staleRead(partition: PartitionId, key: Uint8Array): StaleValue | Restoring | undefined;
}

export interface RoutedReplicas extends LocalReplicas {
  /** Like `execute`, but without a promise, for the hot path. `answer` is called once. */
  perform(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    answer: (outcome: LocalOutcome) => void,
  ): void;
}

/** The outcome of a request at a local replica. `not_leader` carries the leader that the replica knows, if any. */
export type LocalOutcome =
  | Exclude<KvOutcome, { type: 'not_leader' | 'no_leader' | 'stale_value' | 'too_stale' }>
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint | undefined };
