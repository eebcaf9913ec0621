/**
 * The steps of a split in the parent and in the child. The parent's leader proposes them in this order
 * (`cluster/split/`). They need feature level 5, and produce no watch events.
 *
 * ```
 * parent  begin ----------------------> narrow ------------> release -> drop ... -> finish
 * child         reset -> load ... load          -> open
 * ```
 *
 * Safety: a step may be repeated, or arrive arbitrarily late. The child takes loads only from its latest attempt, in
 * order, and only until it is open. The parent narrows only in the entry right after the state that the child has. So
 * the child opens with exactly what the parent gave up, and no two partitions ever serve one key.
 * Of `narrow` and `abandon`, the parent accepts only the one that comes first in its log.
 * `split-codec.ts` has the fields of each step and their encoding.
 */
import type { EntryEffects } from '../entry-effects.ts';
import {
  containsKey,
  hasAbandoned,
  hasChild,
  neverLoaded,
  neverSplit,
  type Abandonment,
  type ChildRecord,
  type HashRange,
  type RangeRecord,
} from '../range-record.ts';
import { isRestoring } from '../restore-record.ts';
import { revisionOf } from '../revision.ts';
import { loadRow } from '../split-rows.ts';
import type { ReadonlyTransactionTable } from '../transaction-table.ts';
import type { SplitResult } from '../types.ts';
import type { CommandSpec } from './spec.ts';
import { splitCodec, type Narrow, type Recover, type SplitCommand, type SplitStep } from './split-codec.ts';

export const split: CommandSpec<SplitCommand, SplitResult> = {
  ...splitCodec,
  keys(command) {
    if (command.step === 'load') return command.rows.flatMap((row) => (row.table === 'value' ? row.key : []));
    return command.step === 'drop' ? command.keys : [];
  },
  // A child must be emptied on a full disk too.
  grows: (command) =>
    command.step === 'load' && command.rows.some((row) => 'record' in row && row.record !== undefined),
  implies: () => [],
  apply: (entry, command) => ({ type: 'split', accepted: take(entry, command), revision: entry.revision }),
};

/**
 * Safety: an intent stays in the parent, so its transaction could neither lock nor write a key of the child. Commit
 * records stay there too, because transaction ids name the parent.
 */
export function locksKeyIn(transactions: ReadonlyTransactionTable, range: HashRange): boolean {
  for (const [name] of transactions.locks()) if (containsKey(range, Buffer.from(name, 'latin1'))) return true;
  return false;
}

function take(entry: EntryEffects, command: SplitStep): boolean {
  const stored = entry.rangeRecord();
  switch (command.step) {
    case 'begin':
      return begin(entry, stored ?? { ...neverSplit, ...command.range });
    case 'reset':
    case 'load':
    case 'open':
      return fill(entry, stored ?? neverLoaded, command);
    case 'narrow':
      return stored !== undefined && narrow(entry, stored, command);
    case 'release':
    case 'drop':
    case 'finish':
      return stored !== undefined && prune(entry, stored, command);
    case 'recover':
      entry.setRangeRecord(recovered(entry, stored, command));
      return true;
    case 'abandon':
      return abandon(entry, stored ?? { ...neverSplit, ...command.range }, command);
  }
}

function begin(entry: EntryEffects, record: RangeRecord): boolean {
  if (!record.isOpen || isRestoring(entry.restoreRecord())) return false;
  entry.setRangeRecord({ ...record, attempt: entry.revision });
  return true;
}

function fill(
  entry: EntryEffects,
  record: RangeRecord,
  command: Extract<SplitStep, { step: 'reset' | 'load' | 'open' }>,
): boolean {
  if (record.isOpen) return command.step === 'open';
  if (command.step === 'reset' && command.attempt > record.attempt) {
    entry.setRangeRecord({
      ...record,
      ...(record.children.length === 0 && command.range),
      attempt: command.attempt,
      loads: 0,
    });
    return true;
  }
  if (command.attempt !== record.attempt || command.attempt === 0) return false;
  if (command.step === 'reset') return true;
  if (command.step === 'open') {
    if (command.loads !== record.loads) return false;
    entry.setRangeRecord({ ...record, isOpen: true, revisionBase: command.revisionBase });
    return true;
  }
  // A load that is delivered again must not overwrite what later ones stored.
  if (command.loads !== record.loads + 1) return command.loads <= record.loads;
  for (const row of command.rows) loadRow(entry, row);
  entry.setRangeRecord({ ...record, loads: command.loads });
  return true;
}

function narrow(entry: EntryEffects, record: RangeRecord, { attempt, loads, child, keys, bytes }: Narrow): boolean {
  const isNextEntry = child.index === indexOf(entry, record);
  const isUpperPart = child.from > record.from && child.to === record.to;
  if (attempt !== record.attempt || !isNextEntry || !isUpperPart || record.moved !== undefined) return false;
  if (hasAbandoned(record, child.partition)) return false;
  if (isRestoring(entry.restoreRecord()) || locksKeyIn(entry.transactions, child)) return false;
  const moved = { attempt, loads, keys, bytes, isReleased: false };
  entry.setRangeRecord({ ...withChild(entry, record, child), moved });
  return true;
}

function abandon(entry: EntryEffects, record: RangeRecord, abandonment: Abandonment): boolean {
  if (hasChild(record, abandonment.child)) return false;
  entry.setRangeRecord(withAbandonment(record, abandonment));
  return true;
}

function withAbandonment(record: RangeRecord, { child, cause }: Abandonment): RangeRecord {
  return hasAbandoned(record, child) ? record : { ...record, abandoned: { child, cause } };
}

function prune(
  entry: EntryEffects,
  record: RangeRecord,
  command: Extract<SplitStep, { step: 'release' | 'drop' | 'finish' }>,
): boolean {
  const { moved, children } = record;
  if (command.step === 'drop') {
    if (moved?.isReleased !== true) return false;
    for (const key of command.keys) if (!containsKey(record, key)) entry.delete(key);
    return true;
  }
  if (moved === undefined || children.at(-1)?.partition !== command.child) return false;
  entry.setRangeRecord({ ...record, moved: command.step === 'finish' ? undefined : { ...moved, isReleased: true } });
  return true;
}

/** No child has attempt 0, so one that is not open is filled again from the rows that are left here. */
function recovered(entry: EntryEffects, stored: RangeRecord | undefined, command: Recover): RangeRecord {
  let record = stored ?? { ...neverLoaded, ...command.range };
  if (command.opens) record = { ...record, isOpen: true };
  for (const abandonment of command.abandoned ?? []) {
    record = withAbandonment(withoutChild(record, abandonment.child), abandonment);
  }
  for (const child of command.children) {
    if (hasChild(record, child.partition)) continue;
    const moved = { attempt: 0, loads: 0, keys: 0, bytes: 0, isReleased: false };
    record = { ...withChild(entry, record, child), moved };
  }
  return record;
}

/**
 * A forced recovery commits the end of a deposed leader's log, where a `narrow` may stand that lost against `abandon`.
 * Safety: that leader never applied it, so the child was not opened, and the rows were not released.
 */
function withoutChild(record: RangeRecord, child: number): RangeRecord {
  const newest = record.children.at(-1);
  if (newest?.partition !== child) return record;
  return { ...record, to: newest.to, children: record.children.slice(0, -1), moved: undefined };
}

function withChild(entry: EntryEffects, record: RangeRecord, child: ChildRecord): RangeRecord {
  const added = { ...child, index: indexOf(entry, record), revision: entry.revision };
  return { ...record, to: child.from - 1, children: [...record.children, added] };
}

function indexOf({ revision, generation }: EntryEffects, { revisionBase }: RangeRecord): number {
  return revision - revisionOf(generation, revisionBase);
}
