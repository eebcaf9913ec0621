/** What a stopped replica shows of its partition's splits, in its applied state and in the rest of its log. */
import { decodeAll, fieldsOf, isCount } from '../../base/shapes.ts';
import { decodeRecord } from '../../cluster/map/records.ts';
import type { SplitRecord } from '../../cluster/map/split-records.ts';
import type { HashRange, RangeRecord } from '../../core/kv/range-record.ts';
import { commandIn, splitStepIn } from '../../core/kv/split-step.ts';
import { EntryKind, type Entry } from '../../core/raft/types.ts';

export interface SurveyedSplit {
  /** The partition has been given its range, or a step that does so is in its log. */
  readonly isOpen: boolean;
  /** Oldest first. */
  readonly children: readonly SurveyedChild[];
}

export interface SurveyedChild extends HashRange {
  readonly partition: number;
  /**
   * - `proposed`: the entry that gives up the range is not applied, and may be refused.
   * - `kept`: the child owns the range, and its rows are still here.
   * - `released`: its rows may have been deleted.
   */
  readonly rows: (typeof rowStates)[number];
}

const rowStates = ['proposed', 'kept', 'released'] as const;

/** Undefined for a partition that has taken no part in a split. */
export function appliedSplit(record: RangeRecord | undefined): SurveyedSplit | undefined {
  if (record === undefined) return undefined;
  const kept = record.moved?.isReleased === false ? record.children.at(-1) : undefined;
  const children = record.children.map((child) => childOf(child, child === kept ? 'kept' : 'released'));
  return { isOpen: record.isOpen, children };
}

/** Adds what an entry after the applied index shows. */
export function withEntry(split: SurveyedSplit | undefined, { kind, body }: Entry): SurveyedSplit | undefined {
  const command = kind === EntryKind.command ? splitStepIn(body) : undefined;
  if (command === undefined) return split;
  const { isOpen = false, children = [] } = split ?? {};
  const isNew = ({ partition }: { readonly partition: number }): boolean =>
    !children.some((child) => child.partition === partition && child.rows !== 'proposed');
  const adding = (added: readonly SurveyedChild[]): readonly SurveyedChild[] => [
    ...children.filter(({ partition }) => !added.some((child) => child.partition === partition)),
    ...added,
  ];
  switch (command.step) {
    case 'open':
      return { isOpen: true, children };
    case 'narrow':
      return isNew(command.child) ? { isOpen: true, children: adding([childOf(command.child, 'proposed')]) } : split;
    case 'release': {
      const released = children.map((child) =>
        child.partition === command.child ? childOf(child, 'released') : child,
      );
      return { isOpen, children: released };
    }
    case 'recover': {
      const added = command.children.filter(isNew).map((child) => childOf(child, 'kept'));
      const abandoned = new Set(command.abandoned?.map(({ child }) => child));
      const kept = adding(added).filter(({ partition }) => !abandoned.has(partition));
      return { isOpen: isOpen || command.opens, children: kept };
    }
    default:
      return split;
  }
}

/** The records in an entry of the metadata group that say how a copy has ended. */
export function splitOutcomesIn({ kind, body }: Entry): readonly SplitRecord[] {
  const command = kind === EntryKind.command ? commandIn(body) : undefined;
  const batched = command?.type === 'batch' ? command.items.map(({ operation }) => operation) : [];
  return (command?.type === 'transaction' ? command.then : batched).flatMap((operation) => {
    const decoded = operation.type === 'put' ? decodeRecord(operation.key, operation.value) : undefined;
    return decoded?.type === 'split' && decoded.record.phase !== 'copy' ? decoded.record : [];
  });
}

/** Undefined if it is malformed. */
export function decodeSurveyedSplit(split: unknown): SurveyedSplit | undefined {
  const { isOpen, children: encoded } = fieldsOf(split);
  const children = decodeAll(encoded, decodeChild);
  return typeof isOpen === 'boolean' && children !== undefined ? { isOpen, children } : undefined;
}

function decodeChild(child: unknown): SurveyedChild | undefined {
  const fields = fieldsOf(child);
  const { partition, from, to } = fields;
  const rows = rowStates.find((state) => state === fields['rows']);
  return isCount(partition) && isCount(from) && isCount(to) && rows ? { partition, from, to, rows } : undefined;
}

function childOf({ partition, from, to }: Omit<SurveyedChild, 'rows'>, rows: SurveyedChild['rows']): SurveyedChild {
  return { partition, from, to, rows };
}
