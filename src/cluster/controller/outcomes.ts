/** Outcomes that several cluster changes share. */
import type { ClusterChangeOutcome, PlannedSplit } from '../admin/change-types.ts';

export const notWritten: ClusterChangeOutcome = {
  type: 'unknown',
  detail: 'the change was not confirmed: check the nodes and operations before retrying',
};

/** Accepts a change that moves no replica. */
export function withoutMoves(risks: readonly string[] = []): ClusterChangeOutcome {
  return { type: 'accepted', plan: { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks } };
}

/** Accepts a change of the partitions. */
export function withSplits(splits: readonly PlannedSplit[], risks: readonly string[] = []): ClusterChangeOutcome {
  return { type: 'accepted', plan: { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks, splits } };
}
