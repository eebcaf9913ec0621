/** What a partition may do with the keys that a split has taken from it, or has not given to it yet. */
import { anyCommand, type Command } from './commands/table.ts';
import type { EntryEffects } from './entry-effects.ts';
import { containsKey, neverSplit, ownsKey, type RangeRecord } from './range-record.ts';
import type { StateReader, StateWrite } from './types.ts';

type EffectsOutcome = ReturnType<EntryEffects['outcome']>;

/** Sweeps and lease cleanups may name moved keys, because they only remove rows that are still stored here. */
export function servesCommand(range: RangeRecord, command: Command): boolean {
  if (range === neverSplit) return true;
  if (!range.isOpen) return false;
  if (command.type === 'sweep' || command.type === 'lease') return true;
  return anyCommand.keys(command).every((key) => ownsKey(range, key));
}

/**
 * Removing a moved key here is no change for watchers, because the child has it. It only lowers the count of the rows
 * that are left. `reader` shows the state before the entry.
 */
export function withoutMovedKeys(range: RangeRecord, reader: StateReader, outcome: EffectsOutcome): EffectsOutcome {
  const removed = outcome.writes.flatMap((write) =>
    write.type === 'delete' && !containsKey(range, write.key) ? write.key : [],
  );
  if (removed.length === 0) return outcome;
  const events = outcome.events.filter(({ key }) => containsKey(range, key));
  if (range.moved === undefined) return { ...outcome, events };
  const removedBytes = removed.reduce((sum, key) => sum + key.length + (reader.header(key)?.valueBytes ?? 0), 0);
  const keys = Math.max(0, range.moved.keys - removed.length);
  const bytes = Math.max(0, range.moved.bytes - removedBytes);
  const counted: StateWrite = { type: 'range', record: { ...range, moved: { ...range.moved, keys, bytes } } };
  return { ...outcome, events, writes: [...outcome.writes, counted] };
}
