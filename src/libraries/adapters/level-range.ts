/** Level's ranges, whose bounds may each be inclusive or exclusive, as the ranges of the client's scans. */
import { prefixEnd, successor } from '../../base/bytes.ts';

/** As `abstract-level` passes them: encoded, and with a `limit` of -1 for none. */
export interface RangeOptions {
  readonly gt?: Buffer;
  readonly gte?: Buffer;
  readonly lt?: Buffer;
  readonly lte?: Buffer;
  readonly reverse: boolean;
  readonly limit: number;
}

/** The keys with `start` <= key < `end`. All keys here are stored keys, which start with the namespace prefix. */
export interface LevelRange {
  readonly start: Buffer;
  readonly end: Buffer;
  readonly reverse: boolean;
}

/** Safety: both bounds are within `prefix`, so a range stays in its namespace. `gte` and `lte` take precedence. */
export function rangeOf(prefix: Buffer, { gt, gte, lt, lte, reverse }: RangeOptions): LevelRange {
  const at = (key: Buffer | undefined): Buffer | undefined => key && Buffer.concat([prefix, key]);
  const after = (key: Buffer | undefined): Buffer | undefined => key && successor(Buffer.concat([prefix, key]));
  // The prefix starts with text, so not all of its bytes are 0xff, and it has an end.
  return { start: at(gte) ?? after(gt) ?? prefix, end: after(lte) ?? at(lt) ?? (prefixEnd(prefix) as Buffer), reverse };
}

export function isEmpty({ start, end }: LevelRange): boolean {
  return start.compare(end) >= 0;
}

export function contains({ start, end }: LevelRange, key: Buffer): boolean {
  return key.compare(start) >= 0 && key.compare(end) < 0;
}

/** The part of `range` that starts at one of its keys, in the direction of iteration. */
export function startingAt(range: LevelRange, key: Buffer): LevelRange {
  return range.reverse ? { ...range, end: successor(key) } : { ...range, start: key };
}

/** The part of `range` that follows one of its keys, in the direction of iteration. */
export function startingAfter(range: LevelRange, key: Buffer): LevelRange {
  return range.reverse ? { ...range, end: key } : { ...range, start: successor(key) };
}

export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
