/** Memoizes the configurations that the search has visited. Hash collisions cannot cause a false match. */

/**
 * A configuration consists of integers, which must match exactly, and two counts of writes used. One that was visited
 * with counts no higher need not be searched again, because any order that completes it would have completed the
 * earlier one.
 */
export class VisitedSet {
  /** For each slot the start of an entry in `#entries`, plus one; 0 for none. Its length is a power of two. */
  #slots = new Int32Array(1 << 8);
  /** Consecutive entries, each with its hash, the length of `numbers`, the two counts and the numbers. */
  #entries = new Int32Array(1 << 12);
  #end = 0;
  #count = 0;

  /** Stores the configuration and returns true, unless an earlier one covers it. */
  add(numbers: readonly number[], counts: readonly [number, number]): boolean {
    const hash = hashOf(numbers);
    const mask = this.#slots.length - 1;
    let slot = hash & mask;
    for (let start = this.#slots[slot] ?? 0; start !== 0; start = this.#slots[slot] ?? 0) {
      if (this.#covers(start - 1, hash, numbers, counts)) return false;
      slot = (slot + 1) & mask;
    }
    this.#slots[slot] = this.#append(hash, numbers, counts) + 1;
    this.#count += 1;
    if (this.#count * 2 > this.#slots.length) this.#grow();
    return true;
  }

  #covers(
    start: number,
    hash: number,
    numbers: readonly number[],
    [first, second]: readonly [number, number],
  ): boolean {
    const entries = this.#entries;
    if (entries[start] !== hash || entries[start + 1] !== numbers.length) return false;
    if ((entries[start + 2] ?? 0) > first || (entries[start + 3] ?? 0) > second) return false;
    for (let index = 0; index < numbers.length; index += 1) {
      if (entries[start + 4 + index] !== numbers[index]) return false;
    }
    return true;
  }

  #append(hash: number, numbers: readonly number[], counts: readonly [number, number]): number {
    const start = this.#end;
    this.#end += 4 + numbers.length;
    if (this.#end > this.#entries.length) {
      const larger = new Int32Array(Math.max(this.#entries.length * 2, this.#end));
      larger.set(this.#entries);
      this.#entries = larger;
    }
    this.#entries[start] = hash;
    this.#entries[start + 1] = numbers.length;
    this.#entries.set(counts, start + 2);
    this.#entries.set(numbers, start + 4);
    return start;
  }

  #grow(): void {
    const slots = new Int32Array(this.#slots.length * 2);
    const mask = slots.length - 1;
    for (let start = 0; start < this.#end; start += 4 + (this.#entries[start + 1] ?? 0)) {
      let slot = (this.#entries[start] ?? 0) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = start + 1;
    }
    this.#slots = slots;
  }
}

function hashOf(numbers: readonly number[]): number {
  let hash = numbers.length;
  for (const number of numbers) {
    hash = Math.imul(hash ^ number, 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash;
}

/**
 * Gives each combination of per-pool usage counts a unique id. The counts form a hash-consed list from the highest pool
 * down. Pools are used roughly in ascending order, so most changes are near the head.
 */
export class UsageCounts {
  readonly #cells: { readonly pool: number; readonly count: number; readonly rest: number }[] = [];
  readonly #ids = new Map<string, number>();

  /** Returns the id of `before` with one more use of `pool`. Id 0 means that no pool was used. */
  add(before: number, pool: number): number {
    const passed: number[] = [];
    let at = before;
    let cell = this.#cells[at - 1];
    while (cell !== undefined && cell.pool > pool) {
      passed.push(at);
      at = cell.rest;
      cell = this.#cells[at - 1];
    }
    let list = cell?.pool === pool ? this.#list(pool, cell.count + 1, cell.rest) : this.#list(pool, 1, at);
    for (const id of passed.reverse()) {
      const { pool, count } = this.#cells[id - 1] ?? { pool: 0, count: 0 };
      list = this.#list(pool, count, list);
    }
    return list;
  }

  #list(pool: number, count: number, rest: number): number {
    const name = `${pool} ${count} ${rest}`;
    const known = this.#ids.get(name);
    if (known !== undefined) return known;
    const id = this.#cells.push({ pool, count, rest });
    this.#ids.set(name, id);
    return id;
  }
}
