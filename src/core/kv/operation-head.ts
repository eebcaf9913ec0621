/**
 * The fields with which every operation begins. Integers are big-endian.
 *
 * ```
 * u8  code
 * u8  flags: bit 0 = a TTL follows, bit 1 = If-Match follows, bit 2 = If-None-Match follows,
 *            bits 3 to 5: see `commands/put.ts` and `commands/increment.ts`
 * u16 key length | key
 * u64 TTL in ms                                                         if bit 0
 * u8  count, 0 for "any" | count x (u32 generation, u64 revision)      if bit 1
 * the same                                                              if bit 2
 * ```
 */
import { writeU16, writeU32, writeU64 } from '../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import type { Version } from './revision.ts';
import { unconditional, type Conditions } from './types.ts';

export interface OperationHead {
  readonly key: Uint8Array;
  /** Milliseconds of log time from apply until the key expires; 0 for never. */
  readonly ttlMs: number;
  readonly conditions: Conditions;
}

/** An operation without a TTL or conditions omits these fields. */
type Head = Pick<OperationHead, 'key'> & Partial<OperationHead>;

const Flag = { ttl: 1, match: 2, noneMatch: 4 } as const;
const knownFlags = Flag.ttl | Flag.match | Flag.noneMatch;

export const versionBytes = 12;
/** A count of versions is one byte. */
export const versionsMax = 255;

type Wanted = Conditions['match'];

export function headBytes({ key, ttlMs = 0, conditions = unconditional }: Head): number {
  return 4 + key.length + (ttlMs === 0 ? 0 : 8) + wantedBytes(conditions.match) + wantedBytes(conditions.noneMatch);
}

/** Leaves the code at `at` to the caller. Returns the end of the head. */
export function writeHead(body: Buffer, at: number, { key, ttlMs = 0, conditions = unconditional }: Head): number {
  const { match, noneMatch } = conditions;
  body[at + 1] =
    (ttlMs === 0 ? 0 : Flag.ttl) |
    (match === undefined ? 0 : Flag.match) |
    (noneMatch === undefined ? 0 : Flag.noneMatch);
  let end = writeKey(body, at + 2, key);
  if (ttlMs !== 0) {
    writeU64(body, ttlMs, end);
    end += 8;
  }
  if (match !== undefined) end = writeWanted(body, end, match);
  return noneMatch === undefined ? end : writeWanted(body, end, noneMatch);
}

/** Starts after the code. An operation with a flag of its own reads the flags itself and passes the others. */
export function readHead(reader: ByteReader, flags = reader.u8()): OperationHead {
  if ((flags & ~knownFlags) !== 0) throw new CommandFormatError('unknown operation flags');
  const key = reader.bytes(reader.u16());
  if (key.length === 0) throw new CommandFormatError('empty key');
  const ttlMs = flags & Flag.ttl ? reader.u64() : 0;
  const conditions = flags & (Flag.match | Flag.noneMatch) ? readConditions(reader, flags) : unconditional;
  return { key, ttlMs, conditions };
}

export function writeKey(body: Buffer, at: number, key: Uint8Array): number {
  writeU16(body, key.length, at);
  body.set(key, at + 2);
  return at + 2 + key.length;
}

export function writeVersion(body: Buffer, at: number, { generation, revision }: Version): number {
  writeU32(body, generation, at);
  writeU64(body, revision, at + 4);
  return at + versionBytes;
}

export function readVersion(reader: ByteReader): Version {
  return { generation: reader.u32(), revision: reader.u64() };
}

function wantedBytes(wanted: Wanted): number {
  if (wanted === undefined) return 0;
  return 1 + (wanted === 'any' ? 0 : wanted.length * versionBytes);
}

function writeWanted(body: Buffer, at: number, wanted: NonNullable<Wanted>): number {
  const versions = wanted === 'any' ? [] : wanted;
  if (wanted !== 'any' && (versions.length === 0 || versions.length > versionsMax)) {
    throw new CommandFormatError(`a condition must list 1 to ${versionsMax} versions`);
  }
  body[at] = versions.length;
  return versions.reduce((end, version) => writeVersion(body, end, version), at + 1);
}

function readConditions(reader: ByteReader, flags: number): Conditions {
  const match = flags & Flag.match ? readWanted(reader) : undefined;
  return { match, noneMatch: flags & Flag.noneMatch ? readWanted(reader) : undefined };
}

function readWanted(reader: ByteReader): NonNullable<Wanted> {
  const count = reader.u8();
  if (count === 0) return 'any';
  // Every key of a prefix delete has a condition, and `Array.from` takes several times as long as this loop.
  const versions = [readVersion(reader)];
  while (versions.length < count) versions.push(readVersion(reader));
  return versions;
}
