/**
 * Searches for an order of the operations on one key that explains every response. This is the algorithm of Wing and
 * Gong ("Testing and verifying concurrent objects", 1993) with Lowe's memoization ("Testing for linearizability",
 * 2017).
 *
 * A configuration consists of the completed operations placed so far, the register's state, and the unknown writes
 * (those of unknown outcome) used so far. An operation may come next if no unplaced one returned before its call. The
 * placed set is stored as its last member in call order and the `holes` before it. Holes overlap that member's call, so
 * their number is bounded by the concurrency, however long the history is.
 *
 * These rules prune the search. Each skips an order only if an equivalent one is still tried (completeness), and every
 * order found explains every response (soundness).
 *
 * 1. A read-only operation that the state explains is placed at once, with no alternative. In any order that completes
 *    the configuration, it can be moved to the front.
 * 2. An unknown write takes effect only directly before a completed operation that needs it. Of consecutive unknown
 *    writes only the last is visible, so the others can be dropped. If the next operation is explained without the
 *    write, it either overwrites it, so the write can be dropped, or changes nothing, so the write can follow it. An
 *    unknown write has no return, so it can always move later. Repeating this removes every unneeded one.
 * 3. Unknown writes with the same effect are interchangeable, and stay available once they are. Only their number
 *    matters, and they are used in call order. All puts of unread values have the same effect. A configuration that has
 *    used fewer is at least as good as one that has used more, which the memoization exploits.
 * 4. Where any value will do (before `created: false` or `deleted: true`), one without remaining readers is preferred.
 *    An order that uses another put here, and this one later or never, stays valid if the two are swapped.
 * 5. Reported revisions belong to writes that took effect, and they increase. The next write with a revision must
 *    therefore have the next higher one.
 * 6. A state is not left while it has unplaced readers that no remaining put could explain.
 * 7. Among candidates with the same precondition and effect, only the one that returned first is tried. An order that
 *    begins with another stays valid if the two are swapped.
 * 8. A value may expire once the log time in a response has reached its expiry time. It does so only directly before a
 *    completed operation that finds the key absent, because it can always expire later, as in rule 2.
 */
import { UsageCounts, VisitedSet } from './visited.ts';
import { Before, Kind, type Completed } from './completed.ts';
import { deletesPool, none, unreadPutsPool, type Pool, type Register } from './register.ts';
import type { Operation } from './types.ts';

export type SearchOutcome = 'linearizable' | 'impossible' | 'undecided';

/** A move is a completed operation and the pool whose next write precedes it. This stands for no pool. */
const directly = -1;

/** In place of a pool: the current value expires, which uses no write. */
const expiry = -3;

/** The state after a put whose value is never read. */
const unreadValue = -2;

/** The configuration in which a choice was made. */
interface Choice {
  readonly last: number;
  readonly holes: readonly number[];
  readonly value: number;
  readonly rank: number;
  readonly bound: number;
  readonly usageId: number;
  readonly placed: number;
  /** The start of its moves in the stack of untried moves. */
  readonly movesFrom: number;
}

export class Search {
  readonly #completed: readonly Completed[];
  readonly #pools: readonly Pool[];
  readonly #poolOfValue: Int32Array;
  readonly #rankIsOfPut: readonly boolean[];
  readonly #expiryByValue: Float64Array;
  /** Whether any value has a time to live. */
  readonly #expires: boolean;
  /** The earliest return among the operations from each one on. */
  readonly #earliestReturn: Float64Array;

  /** The last operation placed, by call, and those before it that are not placed. */
  #last = none;
  #holes: number[] = [];
  /** The register's state: its value (`none` if absent), and the rank of its revision if that is known. */
  #value = none;
  #rank = none;
  /** The highest rank so far. */
  #bound = none;
  /** The id of the usage counts of all pools except the first two, which are compared through `#used`. */
  #usageId = 0;

  /** The order so far. Each element is the index of a completed operation, or `~pool`. */
  readonly #placed: number[] = [];
  readonly #used: Int32Array;
  /** For each value, the number of unplaced readers. `#writersLeft` counts the puts that can still be placed. */
  readonly #readersLeft: Int32Array;
  readonly #writersLeft: Int32Array;
  readonly #readersOfRankLeft: Int32Array;
  #absenceReadersLeft = 0;
  #removersLeft: number;
  /** The latest time before which all responses could be placed. */
  #reached = -Infinity;

  readonly #visited = new VisitedSet();
  readonly #usageCounts = new UsageCounts();
  /** Moves yet to try, two numbers each. */
  readonly #moves: number[] = [];
  /** The moves of the current configuration, while they are collected. */
  readonly #direct: number[] = [];
  readonly #deletes: number[] = [];
  readonly #through: number[] = [];

  constructor({ completed, pools, values, rankIsOfPut, expiryByValue }: Register) {
    this.#completed = completed;
    this.#pools = pools;
    this.#rankIsOfPut = rankIsOfPut;
    this.#expiryByValue = expiryByValue;
    this.#expires = expiryByValue.some((at) => at < Infinity);
    this.#used = new Int32Array(pools.length);
    this.#earliestReturn = new Float64Array(completed.length + 1).fill(Infinity);
    this.#readersLeft = new Int32Array(values);
    this.#writersLeft = new Int32Array(values);
    this.#readersOfRankLeft = new Int32Array(rankIsOfPut.length);
    this.#poolOfValue = new Int32Array(values).fill(none);
    this.#removersLeft = pools[deletesPool]?.operations.length ?? 0;
    for (const [index, { value, operations }] of pools.entries()) {
      if (value === none) continue;
      this.#poolOfValue[value] = index;
      this.#writersLeft[value] = operations.length;
    }
    for (let index = completed.length - 1; index >= 0; index -= 1) {
      const { return: returned } = this.#at(index);
      this.#earliestReturn[index] = Math.min(returned, this.#earliestReturn[index + 1] ?? Infinity);
      this.#count(index, 1);
    }
  }

  /** `maySpend` is called before each move. If it returns false, the search ends undecided. */
  run(maySpend: () => boolean): SearchOutcome {
    const choices: Choice[] = [];
    this.#placeReads();
    if (this.#isComplete()) return 'linearizable';
    choices.push(this.#choose());
    for (let choice = choices.at(-1); choice !== undefined; choice = choices.at(-1)) {
      this.#backtrack(choice);
      if (this.#moves.length === choice.movesFrom) {
        choices.pop();
        continue;
      }
      if (!maySpend()) return 'undecided';
      const through = this.#moves.pop() ?? directly;
      const index = this.#moves.pop() ?? 0;
      if (through !== directly) this.#takeEffect(through);
      this.#place(index);
      this.#placeReads();
      if (this.#isComplete()) return 'linearizable';
      if (this.#isNew()) choices.push(this.#choose());
    }
    return 'impossible';
  }

  /** The placed operations in order, including the unknown writes that took effect. */
  order(): Operation[] {
    const used = this.#pools.map(() => 0);
    return this.#placed.flatMap((placed) => {
      if (placed >= 0) return [this.#at(placed).operation];
      const at = used[~placed] ?? 0;
      used[~placed] = at + 1;
      return this.#pools[~placed]?.operations[at] ?? [];
    });
  }

  /** The time of the first response that could not be placed, in the order that got furthest. */
  reached(): number {
    return this.#reached;
  }

  #at(index: number): Completed {
    return this.#completed[index] as Completed;
  }

  #isComplete(): boolean {
    return this.#last === this.#completed.length - 1 && this.#holes.length === 0;
  }

  #isNew(): boolean {
    return this.#visited.add(
      [this.#last, this.#value, this.#rank, this.#usageId, ...this.#holes],
      [this.#used[deletesPool] ?? 0, this.#used[unreadPutsPool] ?? 0],
    );
  }

  /** The earliest return of an unplaced operation. Operations that were called later cannot be placed yet. */
  #horizon(): number {
    let horizon = this.#earliestReturn[this.#last + 1] ?? Infinity;
    for (const hole of this.#holes) horizon = Math.min(horizon, this.#at(hole).return);
    return horizon;
  }

  /** Rule 1. */
  #placeReads(): void {
    while (this.#placeRead());
  }

  #placeRead(): boolean {
    const read = this.#holes.find((hole) => this.#isExplainedRead(this.#at(hole)));
    if (read !== undefined) {
      this.#place(read);
      return true;
    }
    const horizon = this.#horizon();
    for (let index = this.#last + 1; index < this.#completed.length; index += 1) {
      const operation = this.#at(index);
      if (operation.call > horizon) return false;
      if (!this.#isExplainedRead(operation)) continue;
      this.#place(index);
      return true;
    }
    return false;
  }

  #isExplainedRead({ kind, value, rank }: Completed): boolean {
    if (kind === Kind.seesAbsence) return this.#value === none;
    if (kind === Kind.seesRevision) return this.#value !== none && rank === this.#rank;
    return kind === Kind.seesValue && value === this.#value && (rank === none || rank === this.#rank);
  }

  #choose(): Choice {
    const choice = {
      last: this.#last,
      holes: [...this.#holes],
      value: this.#value,
      rank: this.#rank,
      bound: this.#bound,
      usageId: this.#usageId,
      placed: this.#placed.length,
      movesFrom: this.#moves.length,
    };
    this.#addMoves();
    return choice;
  }

  #backtrack({ placed, last, holes, value, rank, bound, usageId }: Choice): void {
    if (this.#placed.length === placed) return;
    while (this.#placed.length > placed) {
      const undone = this.#placed.pop() ?? 0;
      if (undone >= 0) this.#count(undone, 1);
      else this.#countUse(~undone, -1);
    }
    this.#last = last;
    this.#holes = [...holes];
    this.#value = value;
    this.#rank = rank;
    this.#bound = bound;
    this.#usageId = usageId;
  }

  /** Tries moves that need no unknown write first, then puts before deletes, then earlier calls first. */
  #addMoves(): void {
    const mayLeave = this.#mayLeave();
    const horizon = this.#horizon();
    this.#reached = Math.max(this.#reached, horizon);
    const candidates: number[] = [];
    for (const hole of this.#holes) this.#addCandidate(candidates, hole);
    for (let index = this.#last + 1; index < this.#completed.length; index += 1) {
      if (this.#at(index).call > horizon) break;
      this.#addCandidate(candidates, index);
    }
    const [direct, deletes, through] = [this.#direct, this.#deletes, this.#through];
    for (const index of candidates) this.#addMovesOf(index, mayLeave, horizon);
    // The last one added is tried first.
    for (const list of [through, deletes, direct]) {
      for (let at = list.length - 2; at >= 0; at -= 2) this.#moves.push(list[at] ?? 0, list[at + 1] ?? directly);
      list.length = 0;
    }
  }

  /** Rule 7. */
  #addCandidate(candidates: number[], index: number): void {
    const operation = this.#at(index);
    // Rule 5.
    if (operation.rank !== none && operation.rank !== this.#bound + 1) return;
    const same = candidates.findIndex((other) => this.#isSame(operation, this.#at(other)));
    if (same === -1) candidates.push(index);
    else if (operation.return < this.#at(candidates[same] ?? 0).return) candidates[same] = index;
  }

  #isSame(one: Completed, other: Completed): boolean {
    const samePrecondition = one.kind === other.kind && one.before === other.before && one.requires === other.requires;
    const sameEffect = one.value === other.value && one.rank === other.rank;
    // With TTLs, a value may have expired at the log time of one but not of the other.
    return samePrecondition && sameEffect && (!this.#expires || one.at === other.at);
  }

  #addMovesOf(index: number, mayLeave: boolean, horizon: number): void {
    const { kind, before, value, rank, requires, at } = this.#at(index);
    const isAbsent = this.#value === none;
    if (kind === Kind.seesRevision && value === none) return this.#addMovesOfRevision(index, mayLeave, horizon);
    if (kind === Kind.seesValue || kind === Kind.seesRevision) {
      // Rule 1 has placed all reads that the state explains, so the completed put of this revision must come first.
      if (rank !== none && this.#rankIsOfPut[rank] === true) return;
      // The current value's revision is unknown and may be this one, in which case no further put is needed.
      if (value === this.#value && rank !== none && this.#rank === none) this.#direct.push(index, directly);
      else if (mayLeave) this.#addThrough(index, this.#poolOfValue[value] ?? none, horizon);
      return;
    }
    if (!mayLeave || (requires !== none && requires !== this.#rank)) return;
    const wanted = kind === Kind.seesAbsence ? Before.absent : kind === Kind.removes ? Before.present : before;
    if (wanted === Before.any || (wanted === Before.absent) === isAbsent) {
      (kind === Kind.removes ? this.#deletes : this.#direct).push(index, directly);
    } else if (wanted === Before.absent) {
      this.#addThrough(index, deletesPool, horizon);
      // Rule 8.
      if ((this.#expiryByValue[this.#value] ?? Infinity) <= at) this.#through.push(index, expiry);
    } else this.#addThroughAnyPut(index, horizon);
  }

  /** No response reports the value of this revision, so it may belong to any put of unknown outcome. */
  #addMovesOfRevision(index: number, mayLeave: boolean, horizon: number): void {
    if (this.#rankIsOfPut[this.#at(index).rank] === true) return;
    if (this.#value !== none && this.#rank === none) this.#direct.push(index, directly);
    if (mayLeave) this.#addThroughAnyPut(index, horizon);
  }

  #addThrough(index: number, pool: number, horizon: number): boolean {
    if (pool === none || !this.#isReady(pool, horizon)) return false;
    this.#through.push(index, pool);
    return true;
  }

  #isReady(pool: number, horizon: number): boolean {
    const next = this.#pools[pool]?.operations[this.#used[pool] ?? 0];
    return next !== undefined && next.call <= horizon;
  }

  /** Rule 4. */
  #addThroughAnyPut(index: number, horizon: number): void {
    if (this.#addThrough(index, unreadPutsPool, horizon)) return;
    const read: number[] = [];
    for (let pool = unreadPutsPool + 1; pool < this.#pools.length; pool += 1) {
      if (!this.#isReady(pool, horizon)) continue;
      const { value } = this.#pools[pool] as Pool;
      if (this.#readersLeft[value] === 0) {
        this.#through.push(index, pool);
        return;
      }
      // Rule 6: it is overwritten at once.
      if ((this.#writersLeft[value] ?? 0) > 1) read.push(index, pool);
    }
    this.#through.push(...read);
  }

  /** Rule 6. */
  #mayLeave(): boolean {
    if (this.#value === none) return this.#absenceReadersLeft === 0 || this.#removersLeft > 0 || this.#expires;
    if (this.#rank !== none && (this.#readersOfRankLeft[this.#rank] ?? 0) > 0) return false;
    return (
      this.#value === unreadValue || this.#readersLeft[this.#value] === 0 || (this.#writersLeft[this.#value] ?? 0) > 0
    );
  }

  #takeEffect(pool: number): void {
    if (pool === expiry) {
      this.#value = none;
      this.#rank = none;
      return;
    }
    this.#placed.push(~pool);
    this.#countUse(pool, 1);
    this.#rank = none;
    if (pool === deletesPool) this.#value = none;
    else this.#value = pool === unreadPutsPool ? unreadValue : (this.#pools[pool]?.value ?? none);
    if (pool > unreadPutsPool) this.#usageId = this.#usageCounts.add(this.#usageId, pool);
  }

  #place(index: number): void {
    this.#placed.push(index);
    this.#count(index, -1);
    if (index > this.#last) {
      for (let hole = this.#last + 1; hole < index; hole += 1) this.#holes.push(hole);
      this.#last = index;
    } else this.#holes.splice(this.#holes.indexOf(index), 1);
    const { kind, value, rank } = this.#at(index);
    this.#bound = Math.max(this.#bound, rank);
    if (kind === Kind.writes || kind === Kind.removes) {
      this.#value = value;
      this.#rank = rank;
    } else if (rank !== none) this.#rank = rank;
  }

  /** Adjusts the counts of unplaced operations. */
  #count(index: number, change: 1 | -1): void {
    const { kind, value, rank } = this.#at(index);
    if (kind === Kind.seesAbsence) this.#absenceReadersLeft += change;
    else if (kind === Kind.removes) this.#removersLeft += change;
    else if (kind === Kind.writes) add(this.#writersLeft, value, change);
    else {
      if (value !== none) add(this.#readersLeft, value, change);
      if (rank !== none) add(this.#readersOfRankLeft, rank, change);
    }
  }

  #countUse(pool: number, change: 1 | -1): void {
    add(this.#used, pool, change);
    const value = this.#pools[pool]?.value ?? none;
    if (pool === deletesPool) this.#removersLeft -= change;
    else if (value !== none) add(this.#writersLeft, value, -change);
  }
}

function add(counts: Int32Array, index: number, change: number): void {
  counts[index] = (counts[index] ?? 0) + change;
}
