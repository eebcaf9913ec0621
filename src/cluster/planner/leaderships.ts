/** The leader assignment during planning. Costs are indexed by pair of nodes, so no change scans all partitions. */
import { assert } from '../../base/assert.ts';

/** Nodes are indexes into a sorted list. */
export interface LeaderChoice {
  /** The nodes that may lead, sorted. */
  readonly candidates: readonly number[];
  /** The current leader, which is one of the candidates. */
  readonly before: number | undefined;
}

export interface LeadershipMove {
  readonly from: number;
  readonly to: number;
}

interface Led extends LeaderChoice {
  readonly partition: number;
  leader: number;
}

/** The cost of an impossible transfer. It exceeds any sum of real costs, and is far from overflowing 32 bits. */
const impossible = 1 << 28;

export class LeadershipDraft {
  /** The number of nodes. */
  readonly count: number;
  readonly loads: Int32Array;
  readonly #led: readonly Led[];
  /** For each pair of nodes, the partitions that the first leads and the second may lead. */
  readonly #passable: readonly Set<Led>[];
  /** For each pair of nodes, the lowest cost among those partitions. */
  readonly #costs: Int32Array;

  constructor(count: number, choices: readonly LeaderChoice[]) {
    this.count = count;
    this.loads = new Int32Array(count);
    this.#passable = Array.from({ length: count * count }, () => new Set());
    this.#costs = new Int32Array(count * count).fill(impossible);
    const led = choices.map((choice, partition): Led => ({ ...choice, partition, leader: choice.before ?? noLeader }));
    this.#led = led.filter(({ candidates }) => candidates.length > 0);
    for (const entry of this.#led) if (entry.leader !== noLeader) this.#begin(entry, entry.leader);
    for (const entry of this.#led) if (entry.leader === noLeader) this.#begin(entry, this.#lightest(entry));
  }

  /** The change, from -1 to 1, in the number of partitions that get a new leader. `impossible` if none can move. */
  cost({ from, to }: LeadershipMove): number {
    return this.#costs[this.#pair(from, to)] ?? impossible;
  }

  /** Transfers the leadership of the cheapest partition. */
  pass(move: LeadershipMove): void {
    const lowest = this.cost(move);
    for (const led of this.#passable[this.#pair(move.from, move.to)] ?? []) {
      if (costOf(led, move) !== lowest) continue;
      this.#end(led);
      this.#begin(led, move.to);
      return;
    }
    assert(false, () => `nothing can be passed from ${move.from} to ${move.to}`);
  }

  changed(): readonly { readonly partition: number; readonly leader: number }[] {
    return this.#led.filter(({ before, leader }) => leader !== before);
  }

  #begin(led: Led, leader: number): void {
    led.leader = leader;
    this.loads[leader] = (this.loads[leader] ?? 0) + 1;
    for (const to of led.candidates) {
      if (to === leader) continue;
      const pair = this.#pair(leader, to);
      this.#passable[pair]?.add(led);
      this.#costs[pair] = Math.min(this.#costs[pair] ?? impossible, costOf(led, { from: leader, to }));
    }
  }

  #end(led: Led): void {
    const from = led.leader;
    this.loads[from] = (this.loads[from] ?? 0) - 1;
    for (const to of led.candidates) {
      if (to === from) continue;
      const pair = this.#pair(from, to);
      this.#passable[pair]?.delete(led);
      if (costOf(led, { from, to }) === this.#costs[pair]) this.#costs[pair] = this.#cheapest({ from, to });
    }
  }

  /** Recomputes the lowest cost after a removal. It cannot have fallen, so the scan stops at an equal one. */
  #cheapest(move: LeadershipMove): number {
    const pair = this.#pair(move.from, move.to);
    const before = this.#costs[pair];
    let lowest = impossible;
    for (const led of this.#passable[pair] ?? []) {
      lowest = Math.min(lowest, costOf(led, move));
      if (lowest === before) break;
    }
    return lowest;
  }

  #lightest({ candidates }: Led): number {
    return candidates.reduce((best, node) => ((this.loads[node] ?? 0) < (this.loads[best] ?? 0) ? node : best));
  }

  #pair(from: number, to: number): number {
    return from * this.count + to;
  }
}

const noLeader = -1;

/** Always 0 for a leaderless partition, where every choice counts as one change. */
function costOf({ before }: LeaderChoice, { from, to }: LeadershipMove): number {
  return Number(to !== before) - Number(from !== before);
}
