/** The port through which a restore reaches the partition leaders. Every call may be repeated. */
import type { RestoreCommand } from '../../../core/kv/commands/restore.ts';
import type { RestoreResult } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

/** A call that did not succeed, but may still have taken effect. */
export type RestoreBlocked = {
  readonly type: 'blocked';
  readonly detail: string;
  /** Repeating the call within seconds will not help. */
  readonly final: boolean;
};

export type RestoreKeyPage = {
  readonly type: 'keys';
  readonly keys: readonly Uint8Array[];
  readonly more: boolean;
};

export type RestoreCallDone = { readonly type: 'done' };

/** A call to a partition that `attempt` has closed. */
export interface AttemptCall {
  readonly partition: PartitionId;
  readonly attempt: number;
  readonly deadlineAt: number;
}

export interface RestoreBackend {
  /** Commits the command in the partition's log. */
  step(partition: PartitionId, command: RestoreCommand, deadlineAt: number): Promise<RestoreResult | RestoreBlocked>;
  /** Lists the keys that earlier attempts imported, starting at `from`. */
  leftovers(from: Uint8Array, call: AttemptCall): Promise<RestoreKeyPage | RestoreBlocked>;
  /** Asks the leader to raise the partition's generation. Only the `load` step shows whether it has. */
  raiseGeneration(generation: number, call: AttemptCall): Promise<RestoreCallDone | RestoreBlocked>;
  /** Raises the generation of every data partition in the partition map. */
  recordGeneration(generation: number, deadlineAt: number): Promise<RestoreCallDone | RestoreBlocked>;
}

export function blocked(detail: string, final = false): RestoreBlocked {
  return { type: 'blocked', detail, final };
}
