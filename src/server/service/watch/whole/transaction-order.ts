/**
 * Holds the changes of one watch until they can be sent as whole transactions, and chooses their order.
 * `docs/internals/watches.md` has the argument with examples. This class does no I/O.
 *
 * A transaction is **complete** when all its watched shares are here. It is known to be so once a share has arrived from
 * each of its partitions, or once a round that began after its first share arrived has finished. It is then sent after
 * the transactions that precede it in one of its partitions:
 *
 * 1. Those that were applied there before it began, or that changed one of its keys before it. Such a transaction
 *    committed first, so these edges form no cycle, and only finitely many transactions precede any other.
 * 2. Those that were prepared there before it began, and are finished later. A participant finishes its share after the
 *    client has its response, so one log cannot tell a concurrent transaction from one that was acknowledged first.
 *
 * Edges of the second kind can form a cycle, whose transactions are sent as one. Under constant load they would also
 * form a chain without end, so those that the logs together disprove are dropped (`commit-clocks.ts`).
 *
 * Safety: no edge is dropped for any other reason, however much the watch holds. Any of them may be the one from an
 * acknowledged write.
 */
import type { EntryChanges } from '../../../../cluster/replica/change-log.ts';
import type { Change } from '../../../../core/kv/changes.ts';
import { lockName } from '../../../../core/kv/transaction-table.ts';
import type { PartitionId } from '../../../../core/ports/ids.ts';
import type { Overtaking, Positions } from '../cursor.ts';
import { CommitClocks } from './commit-clocks.ts';
import { PartList, type HeldPart, type HeldTransaction, type Visited } from './held-parts.ts';

export interface ArrivingPart extends Pick<HeldPart, 'partition' | 'changes' | 'before'> {
  readonly entry: Pick<EntryChanges, 'index' | 'transaction'>;
}

/** The parts of one partition that are not sent yet. */
interface PartitionQueue {
  /** In log order. */
  readonly parts: PartList;
  /** The shares of participants, by `begunBy`. */
  readonly finishes: PartList;
  /** The transaction at which the last search from the first part had to stop. */
  waitsFor: HeldTransaction | undefined;
}

interface PredecessorSearch {
  readonly visited: Visited;
  /** The visited finishes that precede none of the transactions so far, but may precede the next one. */
  readonly passedOver: Map<PartList, HeldPart[]>;
}

export class TransactionOrder {
  readonly #hasOnePartition: boolean;
  readonly #queues = new Map<PartitionId, PartitionQueue>();
  readonly #byId = new Map<string, HeldTransaction>();
  /** For each child that the watch has begun to follow, the entry that split it off. */
  readonly #origins = new Map<PartitionId, { readonly parent: PartitionId; readonly index: number }>();
  /** The entries that were sent ahead of an earlier one, by this stream or by the one that it resumes. */
  readonly #overtaking: Map<PartitionId, Set<number>>;
  /** Every share that was prepared up to these indexes has arrived. */
  readonly #finishedThrough = new Map<PartitionId, number>();
  #arrivals = 0;
  #begunRounds = 0;
  #finishedRounds = 0;
  /** Kept only while parts are being sent, because each clock has an index for every partition. */
  #clocks: CommitClocks | undefined;
  /** The clocks are computed again after this many arrivals, which keeps their cost per part constant. */
  #clocksDueAt = 0;

  /** `hasOnePartition`: all watched keys have one hash, so every transaction has one watched share. */
  constructor({ hasOnePartition, overtaking }: { hasOnePartition: boolean; overtaking: Overtaking | undefined }) {
    this.#hasOnePartition = hasOnePartition;
    this.#overtaking = new Map(Array.from(overtaking ?? [], ([partition, indexes]) => [partition, new Set(indexes)]));
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** The number of parts so far. */
  get arrivals(): number {
    return this.#arrivals;
  }

  /** Whether the first `count` parts have all been sent. */
  hasSent(count: number): boolean {
    return this.#queues.values().every(({ parts }) => parts.first.arrival >= count);
  }

  /** Parts must arrive in log order. Returns undefined for one that an earlier stream has sent. */
  add({ partition, entry, changes, before }: ArrivingPart): HeldPart | undefined {
    const { index } = entry;
    if (this.#overtaking.get(partition)?.has(index) === true) return undefined;
    const share = entry.transaction?.type === 'local' ? undefined : entry.transaction;
    const transaction = this.#transactionOf(share?.id);
    const queue = this.#queueOf(partition);
    const part: HeldPart = {
      partition,
      index,
      changes,
      before,
      begunBy: share?.begunBy ?? index,
      isFinish: share?.type === 'participant',
      // Only a home can have left its keys unlocked since the transaction began.
      overwrites: share?.type === 'home' ? withKeysOf(changes, queue.parts.after(share.begunBy)) : noParts,
      arrival: this.#arrivals,
      transaction,
      isSent: false,
    };
    this.#arrivals += 1;
    transaction.parts.push(part);
    if (share?.type === 'home') transaction.shares = 1 + share.participants;
    queue.parts.push(part);
    if (part.isFinish) queue.finishes.insertByBegin(part);
    return part;
  }

  /** Every share that was prepared in `partition` up to `index` has been added, if it changes a watched key. */
  finishedThrough(partition: PartitionId, index: number): void {
    this.#finishedThrough.set(partition, Math.max(index, this.#finishedThrough.get(partition) ?? 0));
  }

  addChild(child: PartitionId, origin: { readonly parent: PartitionId; readonly index: number }): void {
    this.#origins.set(child, origin);
  }

  /** Call it before asking the leaders for their positions. Rounds must not overlap. */
  beginRound(): void {
    this.#begunRounds += 1;
  }

  /** Everything that was committed before the last `beginRound` has been added. */
  finishRound(): void {
    this.#finishedRounds = this.#begunRounds;
    this.#clocksDueAt = 0;
  }

  /** The parts to send next as one event. Undefined if all must wait. */
  next(): readonly HeldPart[] | undefined {
    return this.#withClocks(() => this.#alone() ?? this.#together());
  }

  /**
   * Call it after a round. A listing, or a position that the leaders reported one by one, can include some shares of a
   * transaction and lack the others. It can also include a write and lack an earlier one. The missing changes are among
   * those that are here now, but nothing identifies them. The returned function therefore yields all of these with their
   * predecessors, once they are complete.
   */
  remainder(): () => readonly HeldPart[] | undefined {
    const held = [...this.#queues.values()].flatMap(({ parts }) => parts.after(0));
    const transactions = held.map(({ transaction }) => transaction);
    return () =>
      this.#withClocks(() => {
        const together = this.#withPredecessors(transactions);
        return Array.isArray(together) ? together : undefined;
      });
  }

  markSent(parts: readonly HeldPart[]): void {
    for (const part of parts) {
      part.isSent = true;
      part.overwrites = noParts;
      if (part.transaction.id !== undefined) this.#byId.delete(part.transaction.id);
    }
    for (const { partition, index, arrival } of parts) {
      const queue = this.#queues.get(partition);
      queue?.parts.dropSent();
      queue?.finishes.dropSent();
      if (queue === undefined || queue.parts.isEmpty) this.#queues.delete(partition);
      else if (queue.parts.first.arrival < arrival) {
        this.#overtaking.set(partition, (this.#overtaking.get(partition) ?? new Set<number>()).add(index));
      }
    }
  }

  /**
   * Where a later stream must resume, given how far this one has read: before the first held part of each partition.
   *
   * Safety: a child is left out while its parent holds a part from before the split. Nothing of the child has been sent
   * then, and the later stream finds the child again when it passes the split.
   */
  resumeAt(read: Positions): { readonly positions: Positions; readonly overtaking: Overtaking | undefined } {
    if (this.#queues.size === 0 && this.#overtaking.size === 0) return { positions: read, overtaking: undefined };
    const positions = new Map(read);
    for (const [partition, { parts }] of this.#queues) positions.set(partition, parts.first.before);
    for (const child of this.#origins.keys())
      if (!this.#inParents(child, new Map()).next().done) positions.delete(child);
    for (const [partition, indexes] of this.#overtaking) {
      const passed = positions.get(partition)?.index ?? Infinity;
      for (const index of indexes) if (index <= passed) indexes.delete(index);
      if (indexes.size === 0) this.#overtaking.delete(partition);
    }
    return { positions, overtaking: this.#overtaking.size === 0 ? undefined : this.#overtaking };
  }

  /** Frees the parts. The order must not be used again. */
  clear(): void {
    this.#queues.clear();
    this.#byId.clear();
    this.#clocks = undefined;
  }

  #transactionOf(id: string | undefined): HeldTransaction {
    const known = id === undefined ? undefined : this.#byId.get(id);
    if (known !== undefined) return known;
    const shares = id === undefined ? 1 : Infinity;
    const round = this.#begunRounds + 1;
    const transaction = { id, parts: [], shares, round };
    if (id !== undefined) this.#byId.set(id, transaction);
    return transaction;
  }

  #queueOf(partition: PartitionId): PartitionQueue {
    return this.#queues.getOrInsertComputed(partition, () => ({
      parts: new PartList(),
      finishes: new PartList(),
      waitsFor: undefined,
    }));
  }

  #withClocks(find: () => readonly HeldPart[] | undefined): readonly HeldPart[] | undefined {
    if (this.#byId.size > 1 && this.#arrivals >= this.#clocksDueAt) {
      this.#clocks = new CommitClocks(this.#byId.values(), this.#queues.keys());
      this.#clocksDueAt = this.#arrivals + this.#byId.size;
      for (const queue of this.#queues.values()) queue.waitsFor = undefined;
    }
    const parts = find();
    if (parts === undefined) this.#clocks = undefined;
    return parts;
  }

  /** A transaction that nothing precedes. */
  #alone(): readonly HeldPart[] | undefined {
    for (const { parts, finishes } of this.#queues.values()) {
      if (this.#isFirst(parts.first.transaction)) return parts.first.transaction.parts;
      if (!finishes.isEmpty && this.#isFirst(finishes.first.transaction)) return finishes.first.transaction.parts;
    }
    return undefined;
  }

  /** The first transaction of a partition, with all that precede it. */
  #together(): readonly HeldPart[] | undefined {
    for (const queue of this.#queues.values()) {
      if (queue.waitsFor !== undefined && !this.#isComplete(queue.waitsFor)) continue;
      const together = this.#withPredecessors([queue.parts.first.transaction]);
      if (Array.isArray(together)) return together;
      queue.waitsFor = together;
    }
    return undefined;
  }

  /**
   * Whether its shares are here, and so are those of the transactions that were acknowledged before it began.
   *
   * Safety: a share becomes a change only after the commit, when every other share is prepared or applied. A round waits
   * for locked keys, so one that began after a share arrived has brought all the others.
   */
  #isComplete({ round, parts, shares }: HeldTransaction): boolean {
    if (round <= this.#finishedRounds) return true;
    if (!this.#hasOnePartition && parts.length < shares) return false;
    return parts.every(({ partition, begunBy }) => begunBy - 1 <= (this.#finishedThrough.get(partition) ?? 0));
  }

  #isFirst(transaction: HeldTransaction): boolean {
    if (!this.#isComplete(transaction)) return false;
    return transaction.parts.every((part) => this.#predecessors(part, newSearch()).next().done === true);
  }

  /** Returns the parts in the order of one event, or else a transaction that is not complete. */
  #withPredecessors(first: readonly HeldTransaction[]): HeldPart[] | HeldTransaction {
    const transactions = new Set(first);
    const search = newSearch();
    for (const transaction of transactions) {
      if (!this.#isComplete(transaction)) return transaction;
      for (const part of transaction.parts) {
        for (const earlier of this.#predecessors(part, search)) transactions.add(earlier.transaction);
      }
    }
    return [...transactions].flatMap(({ parts }) => parts).sort(inEventOrder);
  }

  *#predecessors(part: HeldPart, { visited, passedOver }: PredecessorSearch): Generator<HeldPart, void, undefined> {
    const { parts, finishes } = this.#queues.get(part.partition) as PartitionQueue;
    yield* parts.leading(({ index, arrival }) => index <= part.begunBy && arrival < part.arrival, visited);
    for (const earlier of part.overwrites) if (!earlier.isSent) yield earlier;
    yield* this.#inParents(part.partition, visited);
    if (finishes.isEmpty) return;
    const isPreparedEarlier = ({ begunBy }: HeldPart): boolean => begunBy < part.begunBy;
    const concurrent: HeldPart[] = [];
    for (const candidates of [passedOver.get(finishes) ?? [], finishes.leading(isPreparedEarlier, visited)]) {
      for (const finish of candidates) {
        const isDisproved = this.#clocks?.hasCommittedAfterBegin(finish.transaction, part.transaction) === true;
        if (isPreparedEarlier(finish) && !isDisproved) yield finish;
        else concurrent.push(finish);
      }
    }
    passedOver.set(finishes, concurrent);
  }

  /** The parts that the ancestors of `partition` applied while they had its keys. */
  *#inParents(partition: PartitionId, visited: Visited): Generator<HeldPart, void, undefined> {
    const origin = this.#origins.get(partition);
    if (origin === undefined) return;
    yield* this.#queues.get(origin.parent)?.parts.leading(({ index }) => index <= origin.index, visited) ?? [];
    yield* this.#inParents(origin.parent, visited);
  }
}

const noParts: readonly HeldPart[] = [];

function newSearch(): PredecessorSearch {
  return { visited: new Map(), passedOver: new Map() };
}

/**
 * Within a partition, a finish takes the place of its prepare, and so precedes the writes that began after its commit.
 * This keeps the order of each key, also across a split, because a child has a higher id than its parent.
 */
function inEventOrder(one: HeldPart, other: HeldPart): number {
  const placeOf = ({ isFinish, begunBy, index }: HeldPart): number => (isFinish ? begunBy : index);
  return one.partition - other.partition || placeOf(one) - placeOf(other) || one.arrival - other.arrival;
}

/** The parts that change a key of `changes`. */
function withKeysOf(changes: readonly Change[], parts: readonly HeldPart[]): readonly HeldPart[] {
  if (parts.length === 0) return noParts;
  const names = new Set(changes.map(({ key }) => lockName(key)));
  return parts.filter((part) => part.changes.some(({ key }) => names.has(lockName(key))));
}
