/**
 * Proves, from the logs alone, that a transaction committed only after another write had begun.
 *
 * Partitions share no clock, but transactions link their logs: a share is prepared before its transaction commits, and
 * the transaction commits before a share is applied. Following these links gives each transaction a vector clock
 * (Fidge and Mattern, 1988): for each partition, the latest entry that is known to precede its commit.
 *
 * Safety: each link is a response that the next step had to wait for. A link that is missing, because a share is not
 * watched or has not arrived, can only make a clock too early. The watch then waits longer than it needs to.
 */
import type { PartitionId } from '../../../../core/ports/ids.ts';
import type { HeldPart, HeldTransaction } from './held-parts.ts';

/** Log indexes, by the place of their partition in `CommitClocks.#places`. Zero if none is known. */
type VectorClock = number[];

interface CommitClock {
  readonly known: VectorClock;
  /** The transaction's shares that have not added to `known` yet. */
  missing: number;
}

interface CommitLink {
  readonly type: 'precedes_commit' | 'follows_commit';
  readonly index: number;
  readonly commit: CommitClock;
}

interface LinkedLog {
  readonly place: number;
  /** In log order. */
  readonly links: CommitLink[];
  /** The number of links that were followed. */
  followed: number;
  /** What precedes the next link. */
  readonly known: VectorClock;
}

export class CommitClocks {
  readonly #places: ReadonlyMap<PartitionId, number>;
  readonly #clocks = new Map<HeldTransaction, CommitClock>();

  /** The transactions must span partitions, and have their parts in `partitions`. */
  constructor(transactions: Iterable<HeldTransaction>, partitions: Iterable<PartitionId>) {
    this.#places = new Map(Array.from(partitions, (partition, place) => [partition, place]));
    const zeros = Array.from(this.#places, () => 0);
    const logs = zeros.map((_, place): LinkedLog => ({ place, links: [], followed: 0, known: [...zeros] }));
    for (const transaction of transactions) {
      const commit = { known: [...zeros], missing: transaction.parts.length };
      this.#clocks.set(transaction, commit);
      for (const part of transaction.parts) logs[this.#placeOf(part)]?.links.push(...linksOf(part, commit));
    }
    // The sort is stable, so the two links of a home's entry keep their order.
    for (const { links } of logs) links.sort((one, other) => one.index - other.index);
    // Links point forward in time, so some log can advance until all are done.
    while (logs.filter(maybeAdvance).length > 0);
  }

  /** Whether `transaction` is known to have committed after `other` began. It was then not acknowledged first. */
  hasCommittedAfterBegin(transaction: HeldTransaction, other: HeldTransaction): boolean {
    const known = this.#clocks.get(transaction)?.known;
    // Zero means that nothing is known, and `begunBy` is zero after a forced recovery.
    return other.parts.some((part) => (known?.[this.#placeOf(part)] ?? 0) >= Math.max(1, part.begunBy));
  }

  #placeOf({ partition }: HeldPart): number {
    return this.#places.get(partition) as number;
  }
}

/** A participant's share precedes the commit only by its prepare. The home's entry is the commit. */
function linksOf({ index, begunBy, isFinish }: HeldPart, commit: CommitClock): readonly CommitLink[] {
  return [
    { type: 'precedes_commit', index: isFinish ? begunBy : index, commit },
    { type: 'follows_commit', index, commit },
  ];
}

/** Follows the log's links, up to one whose transaction still lacks what another log knows. */
function maybeAdvance(log: LinkedLog): boolean {
  const { place, links, known, followed: followedBefore } = log;
  for (; log.followed < links.length; log.followed += 1) {
    const { type, index, commit } = links[log.followed] as CommitLink;
    if (type === 'precedes_commit') {
      known[place] = index;
      merge(commit.known, known);
      commit.missing -= 1;
    } else if (commit.missing === 0) merge(known, commit.known);
    else break;
  }
  return log.followed > followedBefore;
}

function merge(clock: VectorClock, other: VectorClock): void {
  for (let place = 0; place < clock.length; place += 1) {
    clock[place] = Math.max(clock[place] as number, other[place] as number);
  }
}
