/**
 * Holds the changes of one watch until they can be sent as whole transactions, and chooses their order.
 * `docs/internals/watches.md` has the argument with examples. This class does no I/O.
 *
 * A transaction is **complete** when all its watched shares are here. It is known to be so once a share has arrived from
 * each of its partitions, or once a round that began after its first share arrived has finished. It is then sent after
 * the transactions that precede it in one of its partitions:
 *
 * 1. Those that were applied there before it was prepared. This keeps the order of each key. Such a transaction
 *    committed first, so these edges form no cycle, and only finitely many transactions precede any other.
 * 2. Those that were prepared there before it, and are finished later. A participant finishes its share after the
 *    client has its response, so the log cannot tell a concurrent transaction from one that was acknowledged first.
 *
 * Edges of the second kind can form a cycle, whose transactions are sent as one. Under constant load they can also form a
 * chain without end, so a watch that holds many transactions cuts it. Wholeness never depends on these edges.
 */
import type { EntryChanges } from '../../../../cluster/replica/change-log.ts';
import type { Change } from '../../../../core/kv/changes.ts';
import type { PartitionId } from '../../../../core/ports/ids.ts';
import type { Overtaking, Positions, WatchPosition } from '../cursor.ts';

/** The watched changes of a transaction's entry, or one change of any other entry. */
export interface ArrivingPart {
  readonly partition: PartitionId;
  readonly entry: Pick<EntryChanges, 'index' | 'transaction'>;
  readonly changes: readonly Change[];
  /** The position from which a watch would get these changes first. */
  readonly before: WatchPosition;
  /** An intent that was prepared before the entry may be finished in a later page. */
  readonly mayPrecedeFinish: boolean;
}

export interface HeldPart extends Pick<ArrivingPart, 'partition' | 'changes' | 'before'> {
  readonly index: number;
  /** The index at which its keys were locked. At most `index`. */
  readonly preparedAt: number;
  /** Counts the parts of the watch. The changes of a key arrive in order, also across a split. */
  readonly arrival: number;
  readonly transaction: HeldTransaction;
  isSent: boolean;
}

interface HeldTransaction {
  /** Undefined within one partition. */
  readonly id: string | undefined;
  readonly parts: HeldPart[];
  /** The number of its shares. Infinity until the share of its home has arrived, which may be never. */
  shares: number;
  /** The first round that began after it arrived. */
  readonly round: number;
  mayPrecedeFinish: boolean;
  /** The transaction at which the last search for its predecessors had to stop. */
  waitsFor: HeldTransaction | undefined;
}

/** The parts of one partition that are not sent yet. Sent ones are dropped once they reach the front. */
interface PartitionQueue {
  /** In log order. */
  readonly parts: PartList;
  /** The shares of participants, by `preparedAt`. */
  readonly finishes: PartList;
}

/** How far a search has got in each list, so that it visits each part once. */
type Visited = Map<PartList, number>;

/** With more transactions across partitions held than this, chains of edges of the second kind are cut. */
const chainLengthMax = 32;

export class TransactionOrder {
  readonly #hasOnePartition: boolean;
  readonly #queues = new Map<PartitionId, PartitionQueue>();
  readonly #byId = new Map<string, HeldTransaction>();
  /** For each child that the watch has begun to follow, the entry that split it off. */
  readonly #origins = new Map<PartitionId, { readonly parent: PartitionId; readonly index: number }>();
  /** The entries that were sent ahead of an earlier one, by this stream or by the one that it resumes. */
  readonly #overtaking: Map<PartitionId, Set<number>>;
  #arrivals = 0;
  #begunRounds = 0;
  #finishedRounds = 0;
  /** Set while the watch holds too much. Only the edges of the first kind then count. */
  isOverfull = false;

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
  add({ partition, entry, changes, before, mayPrecedeFinish }: ArrivingPart): HeldPart | undefined {
    const { index } = entry;
    if (this.#overtaking.get(partition)?.has(index) === true) return undefined;
    const share = entry.transaction?.type === 'local' ? undefined : entry.transaction;
    const transaction = this.#transactionOf(share?.id);
    const preparedAt = share?.preparedAt ?? index;
    const part = { partition, index, preparedAt, changes, before, arrival: this.#arrivals, transaction, isSent: false };
    this.#arrivals += 1;
    transaction.parts.push(part);
    transaction.mayPrecedeFinish ||= mayPrecedeFinish;
    if (share?.type === 'home') transaction.shares = 1 + share.participants;
    const queue = this.#queues.get(partition) ?? { parts: new PartList(), finishes: new PartList() };
    this.#queues.set(partition, queue);
    queue.parts.push(part);
    if (share?.type === 'participant') queue.finishes.insertByPrepare(part);
    return part;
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
  }

  /** The parts to send next as one event, in order of arrival. Undefined if all must wait. */
  next(): readonly HeldPart[] | undefined {
    for (const { parts, finishes } of this.#queues.values()) {
      if (this.#isFirst(parts.first.transaction)) return parts.first.transaction.parts;
      if (!finishes.isEmpty && this.#isFirst(finishes.first.transaction)) return finishes.first.transaction.parts;
    }
    for (const { parts } of this.#queues.values()) {
      const { transaction } = parts.first;
      if (transaction.waitsFor !== undefined && !this.#isComplete(transaction.waitsFor)) continue;
      const together = this.#withPredecessors([transaction]);
      if (Array.isArray(together)) return together;
      transaction.waitsFor = together;
    }
    return undefined;
  }

  /**
   * Call it after the first round. A listing, or a position that the leaders reported one by one, can include some
   * shares of a transaction and lack the others. Those others are among the shares that are here now, but nothing
   * identifies them. The returned function therefore yields all of these with their predecessors, once they are complete.
   */
  remainder(): () => readonly HeldPart[] | undefined {
    const transactions = [...this.#byId.values()];
    return () => {
      const together = this.#withPredecessors(transactions);
      return Array.isArray(together) ? together : undefined;
    };
  }

  markSent(parts: readonly HeldPart[]): void {
    for (const part of parts) {
      part.isSent = true;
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
  }

  #transactionOf(id: string | undefined): HeldTransaction {
    const known = id === undefined ? undefined : this.#byId.get(id);
    if (known !== undefined) return known;
    const shares = id === undefined ? 1 : Infinity;
    const round = this.#begunRounds + 1;
    const transaction = { id, parts: [], shares, round, mayPrecedeFinish: false, waitsFor: undefined };
    if (id !== undefined) this.#byId.set(id, transaction);
    return transaction;
  }

  /**
   * Whether its shares are here, and so are those of the transactions that were acknowledged before it began.
   *
   * Safety: a share becomes a change only after the commit, when every other share is prepared or applied. A round waits
   * for locked keys, so one that began after a share arrived has brought all the others.
   */
  #isComplete({ round, parts, shares, mayPrecedeFinish }: HeldTransaction): boolean {
    if (round <= this.#finishedRounds) return true;
    return (this.#hasOnePartition || parts.length === shares) && (!mayPrecedeFinish || this.isOverfull);
  }

  #isFirst(transaction: HeldTransaction): boolean {
    if (!this.#isComplete(transaction)) return false;
    return transaction.parts.every((part) => this.#predecessors(part, Infinity, new Map()).next().done === true);
  }

  /**
   * Returns the parts in order of arrival, or else a transaction that is not complete.
   *
   * Whatever was acknowledged before one of `first` began has arrived by the end of that one's round. A chain is cut
   * beyond those, so it can lose only a predecessor of a transaction that is concurrent with `first`.
   */
  #withPredecessors(first: readonly HeldTransaction[]): HeldPart[] | HeldTransaction {
    const isCut = this.#byId.size > chainLengthMax;
    const lastRound = isCut ? first.reduce((last, { round }) => Math.max(last, round), 0) + 1 : Infinity;
    const transactions = new Set(first);
    const visited: Visited = new Map();
    for (const transaction of transactions) {
      if (!this.#isComplete(transaction)) return transaction;
      for (const part of transaction.parts) {
        for (const earlier of this.#predecessors(part, lastRound, visited)) transactions.add(earlier.transaction);
      }
    }
    return [...transactions].flatMap(({ parts }) => parts).sort((one, other) => one.arrival - other.arrival);
  }

  /** Omits those of the second kind that have a later round than `lastRound`. */
  *#predecessors(part: HeldPart, lastRound: number, visited: Visited): Generator<HeldPart, void, undefined> {
    const { parts, finishes } = this.#queues.get(part.partition) as PartitionQueue;
    yield* parts.leading(({ index, arrival }) => index <= part.preparedAt && arrival < part.arrival, visited);
    if (!this.isOverfull) {
      const preparedEarlier = finishes.leading(({ preparedAt }) => preparedAt < part.preparedAt, visited);
      for (const earlier of preparedEarlier) if (earlier.transaction.round <= lastRound) yield earlier;
    }
    yield* this.#inParents(part.partition, visited);
  }

  /** The parts that the ancestors of `partition` applied while they had its keys. */
  *#inParents(partition: PartitionId, visited: Visited): Generator<HeldPart, void, undefined> {
    const origin = this.#origins.get(partition);
    if (origin === undefined) return;
    yield* this.#queues.get(origin.parent)?.parts.leading(({ index }) => index <= origin.index, visited) ?? [];
    yield* this.#inParents(origin.parent, visited);
  }
}

/** A queue whose parts can be sent out of order. */
class PartList {
  #parts: HeldPart[] = [];
  #start = 0;

  get isEmpty(): boolean {
    return this.#start === this.#parts.length;
  }

  /** The list must not be empty. */
  get first(): HeldPart {
    return this.#parts[this.#start] as HeldPart;
  }

  push(part: HeldPart): void {
    this.#parts.push(part);
  }

  insertByPrepare(part: HeldPart): void {
    const earlier = this.#parts.findLastIndex(({ preparedAt }, at) => at < this.#start || preparedAt < part.preparedAt);
    this.#parts.splice(earlier + 1, 0, part);
  }

  dropSent(): void {
    while (!this.isEmpty && this.first.isSent) this.#start += 1;
    if (this.#start * 2 < this.#parts.length) return;
    this.#parts = this.#parts.slice(this.#start);
    this.#start = 0;
  }

  /** The unsent parts before the first that fails `holds`, apart from those that `visited` has passed. */
  *leading(holds: (part: HeldPart) => boolean, visited: Visited): Generator<HeldPart, void, undefined> {
    for (let at = visited.get(this) ?? this.#start; at < this.#parts.length; at += 1) {
      const part = this.#parts[at] as HeldPart;
      if (!holds(part)) return;
      visited.set(this, at + 1);
      if (!part.isSent) yield part;
    }
  }
}
