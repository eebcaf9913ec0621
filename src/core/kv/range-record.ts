/**
 * The hashes that a partition owns, and its part in a split. `commands/split.ts` has the transitions, and
 * docs/internals/splits.md the safety argument. Integers are big-endian, and a list has a u16 count.
 *
 * ```
 * record  u32 from | u32 to | u8 open | u64 revision base | u64 attempt | u32 loads | list of children | u8 flag | moved
 * child   u32 partition | u32 from | u32 to | u64 index | u64 revision | u32 generation | u64 start index
 * moved   u64 attempt | u32 loads | u64 keys | u64 bytes | u8 released
 * ```
 *
 * Once a split was abandoned, which needs feature level 6, the record ends with u32 child | u8 position in `abandonCauses`.
 */
import { keyHash } from './key-hash.ts';
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';

/** The hashes with `from` <= hash <= `to`. */
export interface HashRange {
  readonly from: number;
  readonly to: number;
}

export interface RangeRecord extends HashRange {
  /** False in a child until its parent has handed the range over. It serves no client before that. */
  readonly isOpen: boolean;
  /** Added to the index in every revision, so that a child's revisions exceed those that its parent gave its keys. */
  readonly revisionBase: number;
  /** The latest attempt to fill a child: this partition until it is open, and afterwards one of its own. */
  readonly attempt: number;
  /** The `load` steps of `attempt` that this partition has applied. */
  readonly loads: number;
  /** Oldest first. Each took the upper part of what was left. */
  readonly children: readonly ChildRecord[];
  /** Set while the rows of the newest child are still stored here. */
  readonly moved: MovedRows | undefined;
  /** The newest split that was abandoned. Ids only rise, so no child up to this one can be given a range any more. */
  readonly abandoned?: Abandonment;
}

/** An operator cancelled the split, or a node was running out of disk space. Stored by position: only append. */
const abandonCauses = ['cancelled', 'disk'] as const;
export type AbandonCause = (typeof abandonCauses)[number];

export interface Abandonment {
  readonly child: number;
  readonly cause: AbandonCause;
}

/** A partition that was split off, with the range that it took. */
export interface ChildRecord extends HashRange {
  readonly partition: number;
  /** The index and revision of the parent's entry that gave up the range. */
  readonly index: number;
  readonly revision: number;
  /** A position in the child's log that precedes every write of a client. */
  readonly start: { readonly generation: number; readonly index: number };
}

export interface MovedRows {
  /** The child has all of them once it has applied this many loads of this attempt. */
  readonly attempt: number;
  readonly loads: number;
  /** The part of the machine state's counters that they make up. */
  readonly keys: number;
  readonly bytes: number;
  /** Every voter of the child has them, so they may be deleted here. */
  readonly isReleased: boolean;
}

/**
 * The default for a partition of the bootstrap map. It is never stored. It excludes no key, because every map sends
 * such a partition only keys of its bootstrap range.
 */
export const neverSplit: RangeRecord = {
  from: 0,
  to: 0xffff_ffff,
  isOpen: true,
  revisionBase: 0,
  attempt: 0,
  loads: 0,
  children: [],
  moved: undefined,
};

/** The default for a child. It is never stored. */
export const neverLoaded: RangeRecord = { ...neverSplit, isOpen: false };

export function containsHash({ from, to }: HashRange, hash: number): boolean {
  return hash >= from && hash <= to;
}

export function containsKey(range: HashRange, key: Uint8Array): boolean {
  return containsHash(range, keyHash(key));
}

/** Whether the partition may serve the key. */
export function ownsKey(range: RangeRecord, key: Uint8Array): boolean {
  return range === neverSplit || (range.isOpen && containsKey(range, key));
}

export function hasChild({ children }: RangeRecord, child: number): boolean {
  return children.some(({ partition }) => partition === child);
}

/** Whether the child has no range, and never will. */
export function hasAbandoned(record: RangeRecord, child: number): boolean {
  return child <= (record.abandoned?.child ?? 0) && !hasChild(record, child);
}

export function isAbandonCause(value: unknown): value is AbandonCause {
  return abandonCauses.some((cause) => cause === value);
}

export function writeRangeRecord(writer: ByteWriter, record: RangeRecord): ByteWriter {
  const { moved, abandoned } = record;
  writeHashRange(writer, record).flag(record.isOpen).u64(record.revisionBase).u64(record.attempt).u32(record.loads);
  writer.list(record.children, (child) => writeChildRecord(writer, child)).flag(moved !== undefined);
  if (moved) writer.u64(moved.attempt).u32(moved.loads).u64(moved.keys).u64(moved.bytes).flag(moved.isReleased);
  return abandoned ? writeAbandonment(writer, abandoned) : writer;
}

export function readRangeRecord(reader: ByteReader): RangeRecord {
  return {
    ...readHashRange(reader),
    isOpen: reader.flag(),
    revisionBase: reader.u64(),
    attempt: reader.u64(),
    loads: reader.u32(),
    children: reader.list(() => readChildRecord(reader)),
    moved: reader.flag() ? readMovedRows(reader) : undefined,
    ...(!reader.isAtEnd() && { abandoned: readAbandonment(reader) }),
  };
}

export function writeAbandonment(writer: ByteWriter, { child, cause }: Abandonment): ByteWriter {
  return writer.u32(child).u8(abandonCauses.indexOf(cause));
}

export function readAbandonment(reader: ByteReader): Abandonment {
  const child = reader.u32();
  const cause = abandonCauses[reader.u8()];
  if (cause === undefined) throw new CommandFormatError('a split was abandoned for an unknown cause');
  return { child, cause };
}

export function writeHashRange(writer: ByteWriter, { from, to }: HashRange): ByteWriter {
  return writer.u32(from).u32(to);
}

export function readHashRange(reader: ByteReader): HashRange {
  return { from: reader.u32(), to: reader.u32() };
}

export function writeChildRecord(writer: ByteWriter, child: ChildRecord): ByteWriter {
  writeHashRange(writer.u32(child.partition), child).u64(child.index).u64(child.revision);
  return writer.u32(child.start.generation).u64(child.start.index);
}

export function readChildRecord(reader: ByteReader): ChildRecord {
  return {
    partition: reader.u32(),
    ...readHashRange(reader),
    index: reader.u64(),
    revision: reader.u64(),
    start: { generation: reader.u32(), index: reader.u64() },
  };
}

function readMovedRows(reader: ByteReader): MovedRows {
  return {
    attempt: reader.u64(),
    loads: reader.u32(),
    keys: reader.u64(),
    bytes: reader.u64(),
    isReleased: reader.flag(),
  };
}
