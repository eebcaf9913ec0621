/**
 * Follows the splits in the entries that replicas apply. It keeps the true partition map, tells the other checkers which
 * partition a key belongs to, and checks that a child opens with exactly what its parent gave up. A parent's log
 * must either narrow or abandon, never both, and the directory and the operator must learn only what it has decided.
 * So a cancel is acknowledged, and a child is removed, only after the parent's log has abandoned it.
 */
import { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { PartitioningRecord, SplitRecord } from '../../../../src/cluster/map/split-records.ts';
import type { AbandonCause, Abandonment, ChildRecord, RangeRecord } from '../../../../src/core/kv/range-record.ts';
import type { MachineState, StateWrite } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Violation } from '../violation.ts';
import { isIn, textOf } from './watch-checker.ts';

/** A checker that keeps keys by partition. */
export interface SimSplitObserver {
  /** The parent's entry at `child.index` has given up the child's range. */
  split(parent: PartitionId, child: ChildRecord, logTime: number): void;
}

/** `caught up` is a load without rows, which the parent's leader sends just before it narrows. */
export type SplitMoment = 'recorded' | 'loaded' | 'caught up' | 'narrowed' | 'abandoned';

/** An entry as clients see it. */
export interface VisibleEntry {
  readonly writes: readonly StateWrite[];
  readonly revisionBase: number;
}

interface PartitionModel {
  appliedIndex: number;
  range: RangeRecord | undefined;
  /** A description of each stored value. */
  readonly values: Map<string, string>;
  /** The keys that are attached to a lease. */
  readonly attached: Set<string>;
}

/** What a parent had when it gave up a range. */
interface Handed {
  readonly values: ReadonlyMap<string, string>;
  readonly attached: readonly string[];
  /** Without the offset of its generation. */
  readonly revision: number;
  readonly logTime: number;
}

export class SplitChecker {
  /** Called when the first replica applies the entry in question. */
  onMoment: (split: SplitRecord, moment: SplitMoment) => void = () => undefined;
  /** It lists a child from the entry that narrows its parent, with its initial replicas. An abandoned one stays forming. */
  readonly map: LiveMap;
  /** The children whose split the parent's log has abandoned. */
  readonly abandoned = new Map<PartitionId, AbandonCause>();
  /** The partition count that the controller was last told to reach, and the entry that says so. */
  #wanted = { count: 0, index: 0 };
  readonly #observers: readonly SimSplitObserver[];
  readonly #partitions = new Map<PartitionId, PartitionModel>();
  readonly #handed = new Map<PartitionId, Handed>();

  constructor(initial: PartitionMap, observers: readonly SimSplitObserver[]) {
    this.map = new LiveMap(initial);
    this.#observers = observers;
  }

  /** The splits that have passed their point of no return. */
  get count(): number {
    return this.#handed.size;
  }

  /** The splits that are recorded, and that their parent's log has not decided yet. */
  get copying(): readonly SplitRecord[] {
    return this.map.splits.filter(({ child }) => !this.#handed.has(child) && !this.abandoned.has(child));
  }

  abandonedFor(cause: AbandonCause): number {
    return [...this.abandoned.values()].filter((one) => one === cause).length;
  }

  keysIn(partition: PartitionId): number {
    return this.#partitions.get(partition)?.values.size ?? 0;
  }

  recorded(record: SplitRecord): void {
    if (record.phase === 'abandoned' && !this.abandoned.has(record.child))
      throw violation(record.child, "is removed from the directory, but its parent's log has not abandoned it");
    if (this.map.created(record.child) !== undefined) return;
    this.map.merge({ nodes: [], partitions: [], splits: [{ record: { ...record, phase: 'copy' }, revision: 1 }] });
    this.#reached(record.child, 'recorded');
  }

  /** An operator was told that this child's split is cancelled. */
  cancelled(child: PartitionId): void {
    if (!this.abandoned.has(child))
      throw violation(child, "is reported as cancelled, but its parent's log has not abandoned it");
  }

  /** The pause after an abandoned split outlasts a run. */
  requested({ count, pause }: PartitioningRecord, index: number): void {
    if (index > this.#wanted.index) this.#wanted = { count: pause === undefined ? count : 0, index };
  }

  /** Describes a split that has not opened its child, or with `isPruned` any that is still due or keeps its moved rows. */
  unfinished({ isPruned }: { readonly isPruned: boolean }): string | undefined {
    const count = this.map.partitions.length;
    if (isPruned && count < this.#wanted.count) return `there are ${count} partitions instead of ${this.#wanted.count}`;
    return this.map.splits.map((split) => this.pendingStep(split, isPruned)).find((step) => step !== undefined);
  }

  /** Like `unfinished`, for one split. */
  pendingStep({ parent, child }: SplitRecord, isPruned = true): string | undefined {
    if (this.abandoned.has(child)) return undefined;
    if (this.#partitions.get(child)?.range?.isOpen !== true) return `partition ${child} is not open`;
    const range = this.#partitions.get(parent)?.range;
    const keepsRows = range?.moved !== undefined && range.children.at(-1)?.partition === child;
    return isPruned && keepsRows ? `partition ${parent} keeps moved rows` : undefined;
  }

  /** Some replica has applied an entry. Undefined if another one did so before, or if the partition is not open. */
  applied(partition: PartitionId, state: MachineState, writes: readonly StateWrite[]): VisibleEntry | undefined {
    const model = this.#partitions.get(partition) ?? {
      appliedIndex: 0,
      range: undefined,
      values: new Map(),
      attached: new Set(),
    };
    this.#partitions.set(partition, model);
    if (state.appliedIndex <= model.appliedIndex) return undefined;
    model.appliedIndex = state.appliedIndex;
    const before = model.range;
    for (const write of writes) {
      if (write.type === 'range') model.range = write.record;
      if (write.type === 'delete') model.values.delete(textOf(write.key));
      if (write.type === 'put') model.values.set(textOf(write.key), describe(write));
      if (write.type !== 'attachment') continue;
      if (write.attachment === undefined) model.attached.delete(textOf(write.key));
      else model.attached.add(textOf(write.key));
    }
    const { range } = model;
    if (range === undefined) return this.map.initial.partition(partition) && { writes, revisionBase: 0 };
    if (range.abandoned !== undefined) this.#abandon(partition, range.abandoned);
    if (range.loads > (before?.loads ?? 0)) this.#reached(partition, writes.length > 1 ? 'loaded' : 'caught up');
    if (!range.isOpen) return undefined;
    if (before?.isOpen === false) this.#opened(partition, model, state);
    if (range.children.length > (before?.children.length ?? 0)) this.#narrowed(partition, model, state);
    if (range.moved === undefined && before?.moved !== undefined) this.#pruned(partition, model);
    const owned = writes.filter((write) => !('key' in write) || isIn(range, textOf(write.key)));
    const stray = writes.find((write) => write.type === 'put' && !owned.includes(write));
    if (stray !== undefined)
      throw violation(partition, `stores a key that it does not own in entry ${state.appliedIndex}`);
    return { writes: owned, revisionBase: range.revisionBase };
  }

  #abandon(parent: PartitionId, abandonment: Abandonment): void {
    const child = abandonment.child as PartitionId;
    if (this.#handed.has(child)) throw violation(parent, `abandons partition ${child}, which has its range already`);
    if (this.abandoned.has(child)) return;
    this.abandoned.set(child, abandonment.cause);
    this.#reached(child, 'abandoned');
  }

  #narrowed(parent: PartitionId, { range, values, attached }: PartitionModel, { logTime }: MachineState): void {
    const child = range?.children.at(-1) as ChildRecord;
    if (this.abandoned.has(child.partition as PartitionId))
      throw violation(parent, `gives a range to partition ${child.partition}, which it has abandoned`);
    const moved = new Map([...values].filter(([key]) => isIn(child, key)));
    this.#handed.set(child.partition as PartitionId, {
      values: moved,
      attached: [...attached].filter((key) => moved.has(key)),
      revision: (range?.revisionBase ?? 0) + child.index,
      logTime,
    });
    this.map.learnSplits([child]);
    for (const observer of this.#observers) observer.split(parent, child, logTime);
    this.#reached(child.partition as PartitionId, 'narrowed');
  }

  #reached(child: PartitionId, moment: SplitMoment): void {
    const split = this.map.splits.find((one) => one.child === child);
    if (split !== undefined) this.onMoment(split, moment);
  }

  #opened(
    child: PartitionId,
    { range, values, attached }: PartitionModel,
    { appliedIndex, logTime }: MachineState,
  ): void {
    const handed = this.#handed.get(child);
    if (handed === undefined) throw violation(child, 'opens before its parent has given up the range');
    for (const key of new Set([...values.keys(), ...handed.values.keys()])) {
      const [own, parents] = [values.get(key) ?? 'nothing', handed.values.get(key) ?? 'nothing'];
      if (own !== parents)
        throw violation(child, `opens with ${own} under ${JSON.stringify(key)}, instead of ${parents}`);
    }
    const detached = handed.attached.find((key) => !attached.has(key));
    if (detached !== undefined) throw violation(child, `opens without the lease of ${JSON.stringify(detached)}`);
    const revision = (range?.revisionBase ?? 0) + appliedIndex;
    if (revision < handed.revision)
      throw violation(child, `continues at revision ${revision}, after ${handed.revision}`);
    if (logTime < handed.logTime) throw violation(child, `continues at log time ${logTime}, after ${handed.logTime}`);
  }

  #pruned(parent: PartitionId, { range, values }: PartitionModel): void {
    const left = [...values.keys()].find((key) => !isIn(range as RangeRecord, key));
    if (left !== undefined) throw violation(parent, `keeps the moved key ${JSON.stringify(left)} for good`);
  }
}

function describe({ record }: Extract<StateWrite, { type: 'put' }>): string {
  const { value, contentType, revision, generation, expiresAt } = record;
  return JSON.stringify({ value: textOf(value), contentType, revision, generation, expiresAt });
}

function violation(partition: PartitionId, what: string): Violation {
  return new Violation('splits', `partition ${partition} ${what}`, partition);
}
