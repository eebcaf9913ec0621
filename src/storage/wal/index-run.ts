import { assert } from '../../base/assert.ts';

/** Where a record's value lies. */
export interface Place {
  /** The segment's number. */
  readonly segment: number;
  readonly at: number;
  readonly bytes: number;
}

const slotsMin = 16;
/** More would be no log: some 200 MiB for one group. */
const slotsMax = 2 ** 24;

/**
 * Places of records that are numbered and lie close together, as entries of a log do: 12 bytes for each, in a ring. Nothing of it is an object that the
 * garbage collector has to look at, as there may be millions.
 */
export class IndexRun {
  #first = 0;
  /** From the first to the last, with what is missing between them. */
  #span = 0;
  #count = 0;
  /** Three numbers a slot: segment, place, and length + 1, which is 0 where there is none. A record lies in slot `index % capacity`. */
  #slots = new Uint32Array(3 * slotsMin);
  #capacity = slotsMin;

  get size(): number {
    return this.#count;
  }

  /** Undefined when there is none. */
  get first(): number | undefined {
    return this.#count === 0 ? undefined : this.#first;
  }

  get last(): number | undefined {
    return this.#count === 0 ? undefined : this.#first + this.#span - 1;
  }

  find(index: number): Place | undefined {
    const slot = this.#slotOf(index);
    const length = slot === undefined ? 0 : this.#at(slot + 2);
    return slot === undefined || length === 0
      ? undefined
      : { segment: this.#at(slot), at: this.#at(slot + 1), bytes: length - 1 };
  }

  /** 0 where there is none. */
  bytesOf(index: number): number {
    const slot = this.#slotOf(index);
    return slot === undefined ? 0 : Math.max(0, this.#at(slot + 2) - 1);
  }

  put(index: number, { segment, at, bytes }: Place): void {
    // Beyond the span there is none, and no look at the slot: with many groups it is in no cache, and a write need not wait for it.
    const isNew = this.#slotOf(index) === undefined;
    this.#reach(index);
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

  /** Makes the span reach to `index`. */
  #reach(index: number): void {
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
