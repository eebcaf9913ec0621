/** A binary heap ordered by key. It lets a merge of k sorted streams take O(log k) comparisons per item. */
export class KeyHeap<Item extends { readonly key: Uint8Array; readonly losesTies?: boolean }> {
  readonly #items: Item[] = [];
  readonly #before: (one: Item, other: Item) => boolean;

  /** Pops the lowest key first, in byte order, or with `reverse` the highest. `losesTies` orders equal keys. */
  constructor(reverse: boolean) {
    const direction = reverse ? -1 : 1;
    this.#before = (one, other) => {
      const order = direction * compare(one.key, other.key);
      return order === 0 ? other.losesTies === true && one.losesTies !== true : order < 0;
    };
  }

  get size(): number {
    return this.#items.length;
  }

  push(item: Item): void {
    const items = this.#items;
    let at = items.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = items[parent] as Item;
      if (!this.#before(item, above)) break;
      items[at] = above;
      at = parent;
    }
    items[at] = item;
  }

  pop(): Item | undefined {
    const items = this.#items;
    const first = items[0];
    const last = items.pop();
    if (last === undefined || items.length === 0) return first;
    let at = 0;
    for (let child = 1; child < items.length; child = 2 * at + 1) {
      const [left, right] = [items[child] as Item, items[child + 1]];
      const [next, lower] = right !== undefined && this.#before(right, left) ? [child + 1, right] : [child, left];
      if (!this.#before(lower, last)) break;
      items[at] = lower;
      at = next;
    }
    items[at] = last;
    return first;
  }
}

/** A native call costs as much as comparing about this many bytes here. */
const loopBytesMax = 64;

function compare(one: Uint8Array, other: Uint8Array): number {
  const length = Math.min(one.length, other.length);
  if (length > loopBytesMax) return Buffer.compare(one, other);
  for (let at = 0; at < length; at += 1) {
    if (one[at] !== other[at]) return (one[at] as number) - (other[at] as number);
  }
  return one.length - other.length;
}
