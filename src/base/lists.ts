/** Sliced from an array of objects. V8 types `[]` as small integers, which would make its users polymorphic. */
const empty: unknown[] = [{}].slice(1);

/** A shared empty list, which saves an allocation. Never modify it: use `appended`, which returns a new list. */
export function emptyList<T>(): T[] {
  return empty as T[];
}

/**
 * Returns `list` followed by `item`, in a new array or the same one. For lists that rarely exceed three items: `push`
 * makes V8 reserve sixteen more slots, and each write creates dozens of such lists.
 */
export function appended<T>(list: T[], item: T): T[] {
  if (list.length === 0) return [item];
  if (list.length === 1) return [list[0] as T, item];
  if (list.length === 2) return [list[0] as T, list[1] as T, item];
  list.push(item);
  return list;
}

/**
 * A map with small integer keys, such as partition ids. With many entries, a Map lookup misses the CPU cache two or
 * three times. This needs one memory access, which usually hits.
 */
export class IntMap<Value extends object> {
  readonly #values: (Value | undefined)[] = [];

  get(number: number): Value | undefined {
    return this.#values[number];
  }

  set(number: number, value: Value): void {
    this.#values[number] = value;
  }

  delete(number: number): void {
    if (this.#values[number] !== undefined) this.#values[number] = undefined;
  }

  /** A copy of the values, in key order. */
  values(): readonly Value[] {
    return Object.values(this.#values).filter((value) => value !== undefined);
  }
}
