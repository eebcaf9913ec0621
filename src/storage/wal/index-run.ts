import { assert } from '../../base/assert.ts';

export interface ValueLocation {
  readonly segment: number;
  readonly at: number;
  readonly bytes: number;
}

const slotsMin = 16;
/** A sanity limit: about 200 MiB of index for one group. */
const slotsMax = 2 ** 24;

/**
 * The locations of records with nearly consecutive indexes, such as log entries. There may be millions, so they are
 * kept in a typed-array ring, at 12 bytes each, which the garbage collector does not scan.
 */
export class IndexRun {
  #first = 0;
  /** The number of indexes from the first to the last, including holes. */
  #span = 0;
  #count = 0;
  /** Three numbers per slot: segment, offset, and length + 1 (0 for a hole). A record's slot is `index % capacity`. */
  #slots = new Uint32Array(3 * slotsMin);
  #capacity = slotsMin;

  get size(): number {
    return this.#count;
  }

  /** Undefined if the run is empty. */
  get first(): number | undefined {
    return this.#count === 0 ? undefined : this.#first;
  }

  get last(): number | undefined {
    return this.#count === 0 ? undefined : this.#first + this.#span - 1;
  }

  find(index: number): ValueLocation | undefined {
    const slot = this.#slotOf(index);
    const length = slot === undefined ? 0 : this.#at(slot + 2);
    return slot === undefined || length === 0
      ? undefined
      : { segment: this.#at(slot), at: this.#at(slot + 1), bytes: length - 1 };
  }

  /** 0 if there is no such record. */
  bytesOf(index: number): number {
    const slot = this.#slotOf(index);
    return slot === undefined ? 0 : Math.max(0, this.#at(slot + 2) - 1);
  }

  put(index: number, { segment, at, bytes }: ValueLocation): void {
    // A slot outside the span is known to be empty. Not reading it avoids a CPU cache miss with many groups.
    const isNew = this.#slotOf(index) === undefined;
    this.#extendTo(index);
    const slot = 3 * (index % this.#capacity);
    if (isNew || this.#at(slot + 2) === 0) this.#count += 1;
    this.#slots[slot] = segment;
    this.#slots[slot + 1] = at;
    this.#slots[slot + 2] = bytes + 1;
  }

  delete(index: number): void {
    const slot = this.#slotOf(index);
    if (slot === undefined || this.#at(slot + 2) === 0) return;
    this.#slots[slot + 2] = 0;
    this.#count -= 1;
    if (this.#count === 0) {
      this.#span = 0;
      return;
    }
    while (this.#isHole(this.#first)) {
      this.#first += 1;
      this.#span -= 1;
    }
    while (this.#isHole(this.#first + this.#span - 1)) this.#span -= 1;
  }

  #extendTo(index: number): void {
    if (this.#count === 0) {
      this.#first = index;
      this.#span = 1;
      return;
    }
    const first = Math.min(this.#first, index);
    const span = Math.max(this.#first + this.#span, index + 1) - first;
    if (span > this.#capacity) this.#grow(span);
    this.#first = first;
    this.#span = span;
  }

  #grow(span: number): void {
    assert(span <= slotsMax, () => `${span} records between the first and the last of one log`);
    const old = this.#slots;
    const had = this.#capacity;
    let slots = had;
    while (slots < span) slots *= 2;
    const grown = new Uint32Array(3 * slots);
    for (let index = this.#first; index < this.#first + this.#span; index += 1) {
      const [from, to] = [3 * (index % had), 3 * (index % slots)];
      for (let field = 0; field < 3; field += 1) grown[to + field] = old[from + field] as number;
    }
    this.#slots = grown;
    this.#capacity = slots;
  }

  #slotOf(index: number): number | undefined {
    return index < this.#first || index >= this.#first + this.#span ? undefined : 3 * (index % this.#capacity);
  }

  #isHole(index: number): boolean {
    return this.#at(3 * (index % this.#capacity) + 2) === 0;
  }

  #at(position: number): number {
    return this.#slots[position] ?? 0;
  }
}
