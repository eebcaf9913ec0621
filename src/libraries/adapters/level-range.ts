/** Level's ranges, whose bounds may each be inclusive or exclusive, on top of the client's scan. */
import { prefixEnd } from '../../base/bytes.ts';
import { FlotillaError, type ScanEntry, type ScanKey, type Store } from '../../client/connect.ts';
import { flexibleSize } from '../../client/library-hooks.ts';

/** As `abstract-level` passes them: encoded, and with a `limit` of -1 for none. */
export interface RangeOptions {
  readonly gt?: Buffer;
  readonly gte?: Buffer;
  readonly lt?: Buffer;
  readonly lte?: Buffer;
  readonly reverse: boolean;
  readonly limit: number;
}

/** All keys here are stored keys, which start with the namespace prefix. */
export interface LevelRange {
  readonly lower: Bound;
  readonly upper: Bound;
  readonly reverse: boolean;
}

export interface Bound {
  readonly key: Buffer;
  readonly inclusive: boolean;
}

export interface ReadOptions {
  readonly limit: number;
  /** Undefined lets the pages grow. */
  readonly pageSize: number | undefined;
  readonly keysOnly: boolean;
  readonly signal?: AbortSignal | undefined;
}

export interface RangeEntry {
  readonly key: Buffer;
  /** Undefined with `keysOnly`. */
  readonly value: Buffer | undefined;
}

/** Safety: both bounds are within `prefix`, so a range stays in its namespace. `gte` and `lte` take precedence. */
export function rangeOf(prefix: Buffer, { gt, gte, lt, lte, reverse }: RangeOptions): LevelRange {
  const bound = (key: Buffer, inclusive: boolean): Bound => ({ key: Buffer.concat([prefix, key]), inclusive });
  const [low, high] = [gte ?? gt, lte ?? lt];
  return {
    lower: low === undefined ? { key: prefix, inclusive: true } : bound(low, gte !== undefined),
    // The prefix starts with text, so not all of its bytes are 0xff, and it has an end.
    upper: high === undefined ? { key: prefixEnd(prefix) as Buffer, inclusive: false } : bound(high, lte !== undefined),
    reverse,
  };
}

export function contains({ lower, upper }: LevelRange, key: Buffer): boolean {
  const [fromLower, toUpper] = [key.compare(lower.key), upper.key.compare(key)];
  return (lower.inclusive ? fromLower >= 0 : fromLower > 0) && (upper.inclusive ? toUpper >= 0 : toUpper > 0);
}

/** The part of `range` that starts at `bound`, in the direction of iteration. */
export function startingAt(range: LevelRange, bound: Bound): LevelRange {
  return range.reverse ? { ...range, upper: bound } : { ...range, lower: bound };
}

/** Yields up to `limit` entries, and fetches pages on demand. */
export async function* readRange(
  store: Store,
  range: LevelRange,
  options: ReadOptions,
): AsyncGenerator<RangeEntry, void> {
  const { key, inclusive } = range.upper;
  if (!inclusive) return yield* readUntil(store, range, key, options);
  try {
    yield* readUntil(store, range, Buffer.concat([key, Buffer.of(0)]), options);
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== 'invalid_key') throw error;
    // The first page was refused, because the extra byte exceeds the cluster's key size limit. Then no stored key
    // extends `key`, so the end of that prefix is an equivalent bound.
    yield* readUntil(store, range, prefixEnd(key) as Buffer, options);
  }
}

/** A scan includes its start, so an exclusive lower bound is skipped here. */
async function* readUntil(
  store: Store,
  { lower, reverse }: LevelRange,
  end: Buffer,
  { limit, pageSize, keysOnly, signal }: ReadOptions,
): AsyncGenerator<RangeEntry, void> {
  if (limit === 0 || lower.key.compare(end) >= 0) return;
  const scan = {
    start: lower.key,
    end,
    reverse,
    keysOnly,
    ...(pageSize !== undefined && { pageSize, ...flexibleSize }),
    limit: lower.inclusive ? limit : limit + 1,
  };
  let left = limit;
  for await (const item of store.scan(signal === undefined ? scan : { ...scan, signal })) {
    const entry = entryOf(item);
    if (!lower.inclusive && entry.key.equals(lower.key)) continue;
    yield entry;
    left -= 1;
    if (left === 0) return;
  }
}

function entryOf(item: ScanKey | ScanEntry): RangeEntry {
  return { key: Buffer.from(item.key), value: 'value' in item ? bufferOf(item.value) : undefined };
}

export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
