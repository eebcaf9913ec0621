/**
 * Checks one watch of whole transactions, across its resumes. It receives every change once. The watched shares of a
 * transaction come in one event, and the watch neither starts nor ends a listing between them. No write comes before
 * one of its partition that was committed before it began, or before an earlier change to one of its keys. A backlog
 * ends in a state that the store had, unless the watched keys were written during each of its rounds.
 */
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { WatchCursor, WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import type { PartitionChanges } from '../../../../src/server/service/watch/watcher.ts';
import { catchUpRoundsMax } from '../../../../src/server/service/watch/whole/whole-stream.ts';
import { Violation } from '../violation.ts';
import type { EntryPlace } from './applied-transactions.ts';
import { checkChange, isWatched, type WatchChecker } from './watch-checker.ts';

type Start = Pick<WatchCursor, 'positions' | 'overtaking'>;

interface PartitionProgress {
  /** Every watched change up to this entry has been delivered, or precedes the watch. */
  through: number;
  /** The delivered changes of later entries, as `checkChange` names them. */
  readonly later: Map<number, Set<string>>;
  /** When the latest of the delivered writes began, in the steps of `AppliedTransactions`. */
  lastBeginStep: number;
}

export class WholeChecker {
  readonly #checker: WatchChecker;
  readonly #target: WatchTarget;
  readonly #progress = new Map<PartitionId, PartitionProgress>();
  /** The latest commit among the delivered writes, in the steps of `AppliedTransactions`. */
  #lastCommitStep = 0;

  /** `start` is the cursor of the first bookmark, or of `synced`. */
  constructor(checker: WatchChecker, target: WatchTarget, start: Start) {
    this.#checker = checker;
    this.#target = target;
    for (const [partition, { index }] of start.positions) {
      const later = new Map<number, Set<string>>();
      for (const sent of start.overtaking?.get(partition) ?? []) {
        later.set(sent, new Set(this.#watchedKeys({ partition, index: sent })));
      }
      this.#progress.set(partition, { through: index, later, lastBeginStep: 0 });
    }
    // A watch of one hash may start in a child. What the ancestors did to its keys precedes it.
    for (const partition of this.#progress.keys()) {
      const origin = checker.origins.get(partition);
      if (origin !== undefined && !this.#progress.has(origin.parent))
        this.#progressIn(origin.parent).through = Infinity;
    }
  }

  transaction(parts: readonly PartitionChanges[]): void {
    const places = new Map<string, EntryPlace>();
    const inEvent = new Set<string>();
    for (const { partition, changes } of parts) {
      for (const change of changes) {
        const { index, name } = checkChange(this.#checker, this.#target, partition, change);
        const { through, later } = this.#progressIn(partition);
        const names = later.get(index) ?? new Set<string>();
        const isRepeated = names.has(name) || (index <= through && !name.startsWith('expired '));
        if (isRepeated) throw violation(`delivers ${JSON.stringify(name)} of entry ${index} twice`, partition);
        later.set(index, names.add(name));
        if (name.startsWith('expired ')) continue;
        places.set(`${partition} ${index}`, { partition, index });
        inEvent.add(`${partition} ${index} ${name}`);
      }
    }
    for (const place of places.values()) {
      this.#expectWhole(place, inEvent);
      this.#expectInOrder(place);
    }
    for (const place of places.values()) {
      const progress = this.#progressIn(place.partition);
      const { beginStep, commitStep } = this.#checker.transactions.of(place);
      this.#lastCommitStep = Math.max(this.#lastCommitStep, commitStep);
      progress.lastBeginStep = Math.max(progress.lastBeginStep, beginStep);
    }
  }

  /** The node claims to have delivered everything up to these positions. */
  bookmark(positions: Start['positions']): void {
    for (const [partition, { index }] of positions) this.#expectDelivered(partition, index, 'a bookmark');
  }

  /** A backlog has ended, whose first round began after `sinceStep`. */
  caughtUp(partitions: readonly PartitionId[], sinceStep: number): void {
    const checker = this.#checker;
    const watched = partitions.flatMap((partition) =>
      Array.from({ length: checker.last(partition) }, (_, at) => ({ partition, index: at + 1 }))
        .filter((place) => this.#watchedKeys(place).length > 0)
        .map((place) => ({ ...place, commitStep: checker.transactions.of(place).commitStep })),
    );
    // A change that a later round brings was committed after the first round began.
    if (watched.filter(({ commitStep }) => commitStep > sinceStep).length >= catchUpRoundsMax - 1) return;
    for (const { partition, index, commitStep } of watched) {
      const { through, later } = this.#progressIn(partition);
      if (commitStep >= this.#lastCommitStep || index <= through || later.has(index)) continue;
      throw violation(`ends a backlog without entry ${index}, but with a write that was committed later`, partition);
    }
  }

  /** Returns a partition with applied changes that the watcher has not received, if any. */
  missing(partitions: readonly PartitionId[]): PartitionId | undefined {
    return partitions.find((partition) => this.#firstMissing(partition, this.#checker.last(partition)) !== undefined);
  }

  #expectWhole(place: EntryPlace, inEvent: ReadonlySet<string>): void {
    for (const share of this.#checker.transactions.of(place).shares) {
      const absent = this.#watchedKeys(share).find((key) => !inEvent.has(`${share.partition} ${share.index} ${key}`));
      if (absent === undefined) continue;
      const other = `${JSON.stringify(absent)} of entry ${share.index} in partition ${share.partition}`;
      throw violation(
        `delivers entry ${place.index} without ${other}, which is of the same transaction`,
        place.partition,
      );
    }
  }

  #expectInOrder(place: EntryPlace): void {
    const { partition, index } = place;
    const { begunBy, commitStep } = this.#checker.transactions.of(place);
    this.#expectDelivered(partition, Math.min(begunBy, index - 1), `entry ${index}`);
    this.#expectKeysInOrder(place);
    if (commitStep < this.#progressIn(partition).lastBeginStep) {
      throw violation(`delivers entry ${index} after a write that began when it had committed`, partition);
    }
  }

  #expectKeysInOrder(place: EntryPlace): void {
    const { partition } = place;
    const keys = new Set(this.#watchedKeys(place));
    const { through, later } = this.#progressIn(partition);
    for (let index = through + 1; index < place.index; index += 1) {
      const isMissing = (key: string): boolean => keys.has(key) && later.get(index)?.has(key) !== true;
      if (this.#watchedKeys({ partition, index }).some(isMissing)) {
        throw violation(`delivers entry ${place.index} before entry ${index}, which changes the same key`, partition);
      }
    }
  }

  #expectDelivered(partition: PartitionId, through: number, before: string): void {
    const origin = this.#checker.origins.get(partition);
    if (origin !== undefined) this.#expectDelivered(origin.parent, origin.index, before);
    const missing = this.#firstMissing(partition, through);
    if (missing !== undefined) throw violation(`delivers ${before} before entry ${missing}`, partition);
  }

  #firstMissing(partition: PartitionId, through: number): number | undefined {
    const progress = this.#progressIn(partition);
    for (let index = progress.through + 1; index <= through; index += 1) {
      const delivered = progress.later.get(index);
      const isDelivered = this.#watchedKeys({ partition, index }).every((key) => delivered?.has(key) === true);
      if (!isDelivered) return index;
      progress.later.delete(index);
      progress.through = index;
    }
    return undefined;
  }

  #watchedKeys({ partition, index }: EntryPlace): string[] {
    return [...(this.#checker.entry(partition, index)?.keys() ?? [])].filter((key) => isWatched(this.#target, key));
  }

  /** A partition that the start lacks is a later child, or has no watched key. */
  #progressIn(partition: PartitionId): PartitionProgress {
    const progress = this.#progress.get(partition) ?? { through: 0, later: new Map(), lastBeginStep: 0 };
    this.#progress.set(partition, progress);
    return progress;
  }
}

function violation(what: string, partition: PartitionId): Violation {
  return new Violation('watches', `a watch of whole transactions ${what}`, partition);
}
