/** Finds and ranks the partitions that may move between two nodes without more label sharing. Caches its results. */
import { againstRing } from './choice.ts';
import type { Draft, DraftPartition, DraftMove } from './draft.ts';

/** `free`: consider only steps that add no move to the plan (see `isFree`). */
export type Cost = 'free' | 'any';

interface Ranked {
  readonly partition: DraftPartition;
  readonly rank: number;
}

/** The cached results for a pair of nodes. */
interface Found {
  /** A partition that could move. It is checked again before use. */
  witness: DraftPartition | undefined;
  /** How many entries of the source's `Draft.touched` have been processed. */
  touched: number;
  /** All partitions that may move, best last, plus stale entries. Undefined until `best` is called. */
  ranked: Ranked[] | undefined;
}

/** Whether labels forbid every move from a node to a group of equally labelled nodes, whatever those hold. */
interface MoveRoute {
  isClosed: boolean;
  /** As in `Found`. */
  touched: number;
}

export class MoveLinks {
  readonly #draft: Draft;
  readonly #cost: Cost;
  readonly #found = new Map<number, Found>();
  readonly #routes = new Map<number, MoveRoute>();

  constructor(draft: Draft, cost: Cost) {
    this.#draft = draft;
    this.#cost = cost;
  }

  exists(step: DraftMove): boolean {
    if (this.#cost === 'any' && this.#isClosed(step)) return false;
    const found = this.#of(step);
    if (found.ranked !== undefined) return this.best(step) !== undefined;
    const { witness } = found;
    if (witness !== undefined && this.#mayMove(witness, step)) return true;
    // There was no witness before, so only a partition that was touched since can be one.
    const among = witness === undefined ? this.#touchedSince(found, step) : this.#draft.heldBy(step.from);
    found.touched = this.#draft.touched(step.from).length;
    found.witness = undefined;
    for (const partition of among) {
      if (!this.#mayMove(partition, step)) continue;
      found.witness = partition;
      return true;
    }
    return false;
  }

  /** Prefers a free move, then less label sharing, then the ring's proposal, then the lowest partition id. */
  best(step: DraftMove): DraftPartition | undefined {
    const found = this.#of(step);
    found.ranked ??= this.#rankAll(found, step);
    for (const partition of this.#touchedSince(found, step)) {
      if (this.#mayMove(partition, step)) insert(found.ranked, { partition, rank: this.#rank(partition, step) });
    }
    found.touched = this.#draft.touched(step.from).length;
    for (let last = found.ranked.at(-1); last !== undefined; last = found.ranked.at(-1)) {
      // Skip stale entries. A touched partition was inserted again with its current rank.
      if (this.#mayMove(last.partition, step) && this.#rank(last.partition, step) === last.rank) return last.partition;
      found.ranked.pop();
    }
    return undefined;
  }

  #of(step: DraftMove): Found {
    const pair = step.from * this.#draft.nodes.length + step.to;
    return this.#found.getOrInsertComputed(pair, () => (this.#cost === 'free' ? nothingFree() : this.#guess(step)));
  }

  #guess({ from }: DraftMove): Found {
    const [witness] = this.#draft.heldBy(from);
    return { witness, touched: this.#draft.touched(from).length, ranked: undefined };
  }

  /**
   * With zones of different sizes, labels forbid all moves between most pairs of nodes. That is determined once for all
   * destinations with the same labels. A route that was found open is not checked again.
   */
  #isClosed(step: DraftMove): boolean {
    const route = this.#routeOf(step);
    if (!route.isClosed) return false;
    const among = this.#touchedSince(route, step);
    route.touched = this.#draft.touched(step.from).length;
    route.isClosed = !this.#isOpenTo(among, step);
    return route.isClosed;
  }

  #routeOf(step: DraftMove): MoveRoute {
    const { from, to } = step;
    const key = from * this.#draft.takersByLabels.length + this.#draft.labels(to);
    return this.#routes.getOrInsertComputed(key, () => {
      const isClosed = !this.#isOpenTo(this.#draft.heldBy(from), step);
      return { isClosed, touched: this.#draft.touched(from).length };
    });
  }

  /** One destination represents its group: labels forbid the others equally, or they already hold the partition. */
  #isOpenTo(partitions: Iterable<DraftPartition>, step: DraftMove): boolean {
    for (const partition of partitions) {
      if (partition.holders.includes(step.from) && !this.#draft.sharesMore(partition, step)) return true;
    }
    return false;
  }

  #touchedSince({ touched }: Pick<Found, 'touched'>, { from }: DraftMove): readonly DraftPartition[] {
    const all = this.#draft.touched(from);
    return touched === all.length ? noPartitions : all.slice(touched);
  }

  #rankAll(found: Found, step: DraftMove): Ranked[] {
    found.touched = this.#draft.touched(step.from).length;
    const ranked: Ranked[] = [];
    for (const partition of this.#draft.heldBy(step.from)) {
      if (this.#mayMove(partition, step)) ranked.push({ partition, rank: this.#rank(partition, step) });
    }
    return ranked.sort(worstFirst);
  }

  #rank(partition: DraftPartition, step: DraftMove): number {
    const change = this.#draft.sharingChange(partition, step);
    return (isFree(partition, step) ? 0 : costWeight) + change * ringWeight + againstRing(this.#draft, partition, step);
  }

  #mayMove(partition: DraftPartition, step: DraftMove): boolean {
    if (!partition.holders.includes(step.from)) return false;
    if (partition.holders.includes(step.to)) return false;
    if (this.#cost === 'free' && !isFree(partition, step)) return false;
    return !this.#draft.sharesMore(partition, step);
  }
}

const noPartitions: readonly DraftPartition[] = [];

/** Exceeds every result of `againstRing`. */
const ringWeight = 4;
/** Exceeds every weighted change in label sharing. */
const costWeight = 2 ** 40;

/** The step redirects a replica that is moving anyway, or returns one to its original node. */
function isFree({ before }: DraftPartition, { from, to }: DraftMove): boolean {
  return !before.includes(from) || before.includes(to);
}

/** Initially no step is free: only partitions that this draft has touched are moving. */
function nothingFree(): Found {
  return { witness: undefined, touched: 0, ranked: undefined };
}

function worstFirst(a: Ranked, b: Ranked): number {
  return b.rank - a.rank || b.partition.id - a.partition.id;
}

function insert(ranked: Ranked[], one: Ranked): void {
  let low = 0;
  let high = ranked.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (worstFirst(ranked[middle] as Ranked, one) < 0) low = middle + 1;
    else high = middle;
  }
  ranked.splice(low, 0, one);
}
