/** Cut from a list of objects: to V8 `[]` is one of small integers, and whoever sees both kinds has to tell them apart each time. */
const empty: unknown[] = [{}].slice(1);

/**
 * An empty list for `appended`, which puts a new one in its place: always the same, as a new one each time would be one object more to make, and to collect.
 * Nobody may add to it otherwise.
 */
export function emptyList<T>(): T[] {
  return empty as T[];
}

/**
 * `list` with `item` behind it: a new one, or the same. For lists of which most never get a fourth item: whenever one has to grow, V8
 * puts room for sixteen more, and there are dozens of such lists in each write.
 */
export function appended<T>(list: T[], item: T): T[] {
  if (list.length === 0) return [item];
  if (list.length === 1) return [list[0] as T, item];
  if (list.length === 2) return [list[0] as T, list[1] as T, item];
  list.push(item);
  return list;
}

/**
 * Values by small whole numbers, as partitions have. With many of them each look into a Map is two or three at memory that no cache of the processor holds, and
 * here it is one that mostly is.
 */
export class Numbered<Value extends object> {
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

  /** Those that there are now, in the order of their numbers. */
  values(): readonly Value[] {
    return Object.values(this.#values).filter((value) => value !== undefined);
  }
}
