/**
 * What a write relies on, and the one check of it.
 *
 * A write can wait at each stage of `pipeline.ts`. Whatever was checked before such a wait may be false after it: the
 * replica can even lose its leadership and win it back. So the conditions travel with the write, and `Proposals` checks
 * them in the step that appends it. An earlier check only saves work.
 *
 * The range of the partition, key locks and restores are not among them. An entry that is just ahead in the log can change
 * those, so the state machine checks them when it applies the write (`core/kv/machine.ts`).
 */
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';

export interface WriteConditions {
  /** The term in which the replica took the write, unless its sender has named one. */
  readonly term: number;
  /** Monotonic ms. */
  readonly deadlineAt: number;
  /** Checks the ranges of a transaction. A write with a guard has an entry of its own. */
  readonly guard?: AppendGuard | undefined;
}

/** Whether a write that is stamped with `logTime` may be the next entry of the log. */
export type AppendGuard = (logTime: number) => boolean;

/** The state of the leader as it is about to append an entry. */
export interface AppendState {
  readonly term: number;
  /** Monotonic ms. A write with an earlier deadline is dropped. */
  readonly expiredBefore: number;
  readonly logTime: number;
}

/**
 * The response to a write that must not be appended now, or undefined. After `not_leader`, the router starts again with
 * all checks if time is left, and otherwise reports that the write was not applied.
 *
 * Safety: a write is appended only in its term. The sender of a prefix delete's page takes the end of that term as proof
 * that the page will never be applied (`server/service/prefix-delete/lost-page.ts`).
 */
export function refusalAtAppend(
  { term, deadlineAt, guard }: WriteConditions,
  state: AppendState,
  outcomes: Outcomes,
): ReplicaOutcome | undefined {
  if (term !== state.term || deadlineAt < state.expiredBefore) return outcomes.notLeader();
  return guard?.(state.logTime) === false ? outcomes.rangesRefused('uncertain') : undefined;
}
