/**
 * The deterministic state machine of one partition. Every replica applies the same entries in the same order, and so
 * reaches the same state and results. Nothing here may depend on clocks, randomness, locale or configuration. Time
 * comes from the entries.
 *
 * The order of checks is: a command on keys of another partition changes nothing, a partition that is closed for a
 * restore refuses the command, a command on locked keys changes nothing, a retry gets the recorded result, a command
 * for another range epoch changes nothing, expired keys that the command accesses are removed, conditions are checked,
 * and then the command takes effect.
 */
import { asBuffer } from '../../base/bytes.ts';
import { changesToKeep } from './changes.ts';
import { decodeCommand } from './command.ts';
import { anyCommand, type Command } from './commands/table.ts';
import { EntryEffects } from './entry-effects.ts';
import { runOnce } from './idempotency.ts';
import { servesCommand, withoutMovedKeys } from './moved-keys.ts';
import { neverSplit, type RangeRecord } from './range-record.ts';
import { isRestoring } from './restore-record.ts';
import { revisionOf } from './revision.ts';
import type { CommandResult, Dedup, MachineState, StateEvent, StateReader, StateWrite } from './types.ts';

export const emptyMachineState: MachineState = {
  appliedIndex: 0,
  appliedTerm: 0,
  logTime: 0,
  keys: 0,
  bytes: 0,
  expiring: 0,
  remembered: 0,
};

/** The range that this state machine serves. */
export interface RangeIdentity {
  readonly epoch: number;
  /** In force until the state has a range record. Default: `neverSplit`. */
  readonly initial?: RangeRecord;
}

export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  readonly body: Uint8Array;
}

/** The outcome of one entry. `writes` and `state` must be stored in one batch. */
export interface Applied {
  readonly writes: readonly StateWrite[];
  readonly result: CommandResult;
  /** The command was a retry, and `result` is the recorded one. */
  readonly replayed: boolean;
  readonly events: readonly StateEvent[];
  /** The change record to store with the entry (`changes.ts`). Undefined if the entry alone shows its events. */
  readonly kept: Uint8Array | undefined;
  readonly state: MachineState;
}

/** An entry without a command, such as a term's no-op, moves only the applied index. */
export function applyNoop(state: MachineState, entry: { readonly index: number; readonly term: number }): MachineState {
  return { ...state, appliedIndex: entry.index, appliedTerm: entry.term };
}

/**
 * Applies one command. `reader` shows the state before it. Throws a CommandFormatError for an unknown version or
 * operation. The replica must then stop, or it would diverge from those that know it.
 */
export function applyCommand(
  identity: RangeIdentity,
  reader: StateReader,
  state: MachineState,
  entry: AppliedEntry,
): Applied {
  const { stamp, dedup, command } = decodeCommand(asBuffer(entry.body));
  // Log time never goes back, whatever a leader stamps.
  const logTime = Math.max(state.logTime, stamp.logTime);
  const { generation, limitFactor } = stamp;
  const range = reader.rangeRecord() ?? identity.initial ?? neverSplit;
  const revision = revisionOf(generation, range.revisionBase + entry.index);
  const effects = new EntryEffects(reader, { revision, generation, logTime, limitFactor }, state.keys);
  if (command.type === 'split') {
    const result = anyCommand.apply(effects, command);
    const outcome = withoutMovedKeys(range, reader, effects.outcome(state, entry));
    return { ...outcome, result, replayed: false, events: [], kept: undefined };
  }
  if (!servesCommand(range, command)) {
    // Safety: the range is checked here and not when proposing, because a `narrow` may be just ahead in the log.
    const result = { type: 'wrong_epoch', epoch: identity.epoch } as const;
    return { ...effects.outcome(state, entry), result, replayed: false, kept: changesToKeep(command, []) };
  }
  if (command.type === 'restore' || isRestoring(reader.restoreRecord())) {
    const result = runInRestore(effects, command);
    // No watcher may see unverified data. A restore expires all cursors instead (`commands/restore.ts`).
    return { ...effects.outcome(state, entry), result, replayed: false, events: [], kept: changesToKeep(command, []) };
  }
  if (isLocked(reader, command)) {
    // The leader proposes it again, so this result is never recorded for retries.
    return {
      ...effects.outcome(state, entry),
      result: { type: 'locked' },
      replayed: false,
      kept: changesToKeep(command, []),
    };
  }
  // The range may have changed since the command was routed.
  const newEpoch = stamp.rangeEpoch === identity.epoch ? undefined : identity.epoch;
  const deduplicated = dedup === undefined ? undefined : runDeduplicated(effects, command, newEpoch, dedup);
  const result = deduplicated === undefined ? run(effects, command, newEpoch) : deduplicated.result;
  const outcome = effects.outcome(state, entry);
  const {
    writes,
    events,
    state: after,
  } = range.children.length === 0 ? outcome : withoutMovedKeys(range, reader, outcome);
  const kept = changesToKeep(command, events, effects.preparedVersion);
  return { result, replayed: deduplicated?.replayed ?? false, kept, writes, events, state: after };
}

/** Safety: locks are checked here and not when proposing, because a prepare may be just ahead in the log. */
function isLocked(reader: StateReader, command: Command): boolean {
  const table = reader.transactions();
  return table.hasLocks && command.type !== 'sweep' && anyCommand.keys(command).some((key) => table.isLocked(key));
}

/** Sweeps still run, so that imported keys expire. A refusal is not recorded, because a retry may succeed. */
function runInRestore(effects: EntryEffects, command: Command): CommandResult {
  const isAllowed = command.type === 'restore' || command.type === 'sweep';
  return isAllowed ? run(effects, command, undefined) : { type: 'restoring' };
}

/** Separate from `applyCommand`, where the closure would cost an allocation for every entry. */
function runDeduplicated(
  effects: EntryEffects,
  command: Command,
  newEpoch: number | undefined,
  dedup: Dedup,
): Pick<Applied, 'result' | 'replayed'> {
  return runOnce(effects, dedup, () => run(effects, command, newEpoch));
}

function run(effects: EntryEffects, command: Command, newEpoch: number | undefined): CommandResult {
  return newEpoch === undefined ? anyCommand.apply(effects, command) : { type: 'wrong_epoch', epoch: newEpoch };
}
