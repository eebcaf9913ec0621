/**
 * Compares keys and then applies one of two lists of operations, atomically. Encoding:
 *
 * ```
 * compound head
 * u16 count | each comparison: u8 fields present | u16 key length | key | u64 revision | version | u32 length | value
 * u16 count | each operation of `then`: u32 length | operation
 * the same for `otherwise`
 * ```
 */
import { writeU16, writeU32, writeU64 } from '../../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import { isVersion } from '../conditions.ts';
import type { EntryEffects } from '../entry-effects.ts';
import { readVersion, versionBytes, writeKey, writeVersion } from '../operation-head.ts';
import type { Version } from '../revision.ts';
import type { OperationResult } from '../types.ts';
import {
  compoundHeadBytes,
  impliedByAll,
  readCompoundHead,
  readSized,
  writeCompoundHead,
  writeSized,
} from './compound.ts';
import type { Operation } from './operation.ts';
import type { CommandSpec, NestedOperations } from './spec.ts';

export interface TransactionCommand {
  readonly type: 'transaction';
  readonly compare: readonly Comparison[];
  readonly then: readonly Operation[];
  readonly otherwise: readonly Operation[];
}

/** Holds if every field that is set matches. */
export interface Comparison {
  readonly key: Uint8Array;
  readonly exists: boolean | undefined;
  /** 0 matches an absent key. */
  readonly revision: number | undefined;
  readonly version: Version | undefined;
  readonly value: Uint8Array | undefined;
}

/**
 * The total size of the values that a transaction may read, because its result is stored for retries and sent in one
 * message. Part of the format: replicas with different limits would diverge.
 */
export const transactionReadBytesMax = 2 * 1024 * 1024;

export function transactionOf(nested: NestedOperations<Operation>): CommandSpec<TransactionCommand> {
  return {
    code: 17,
    bytes: ({ compare, then, otherwise }) =>
      compare.reduce((bytes, comparison) => bytes + comparisonBytes(comparison), compoundHeadBytes + 2) +
      [...then, ...otherwise].reduce((bytes, operation) => bytes + 4 + nested.bytes(operation), 2 + 2),
    write(body, from, { compare, then, otherwise }) {
      let at = writeU16(body, compare.length, writeCompoundHead(body, from));
      for (const comparison of compare) at = writeComparison(body, at, comparison);
      for (const operations of [then, otherwise]) {
        at = writeU16(body, operations.length, at);
        for (const operation of operations) at = writeSized(nested, body, at, operation);
      }
      return at;
    },
    read(reader) {
      readCompoundHead(reader);
      const compare = reader.list(() => readComparison(reader));
      const then = reader.list(() => readSized(nested, reader));
      const otherwise = reader.list(() => readSized(nested, reader));
      reader.end('a transaction');
      return { type: 'transaction', compare, then, otherwise };
    },
    keys: ({ compare, then, otherwise }) => [...compare, ...then, ...otherwise].map(({ key }) => key),
    grows: ({ then, otherwise }) => [...then, ...otherwise].some((operation) => nested.grows(operation)),
    implies: ({ compare, then }) => [
      ...compare.map(({ key }) => ({ type: 'none', key, operation: 0 }) as const),
      ...impliedByAll(nested, then),
    ],
    apply(entry, { compare, then, otherwise }) {
      const succeeded = compare.every((comparison) => holds(entry, comparison));
      const results: OperationResult[] = [];
      let readBytes = 0;
      for (const operation of succeeded ? then : otherwise) {
        if (readBytes > transactionReadBytesMax) {
          // The transaction will be undone, so no more values are loaded. Safety: accessing an expired key removes it
          // even then, and replicas of every version must remove the same keys.
          entry.header(operation.key);
          continue;
        }
        const result = nested.apply(entry, operation);
        if (result.type === 'rejected') {
          entry.undo();
          return { type: 'aborted', succeeded, position: results.length, reason: result.reason };
        }
        results.push(result);
        if (result.type === 'value') readBytes += result.record.value.length;
      }
      if (readBytes <= transactionReadBytesMax) return { type: 'transaction', succeeded, results };
      entry.undo();
      return { type: 'result_too_large' };
    },
  };
}

function holds(entry: EntryEffects, { key, exists, revision, version, value }: Comparison): boolean {
  const current = entry.header(key);
  if (exists !== undefined && exists !== (current !== undefined)) return false;
  if (revision !== undefined && revision !== (current?.revision ?? 0)) return false;
  if (version !== undefined && !isVersion(current, version)) return false;
  if (value === undefined) return true;
  const stored = entry.record(key)?.value;
  return stored !== undefined && Buffer.compare(stored, value) === 0;
}

const Compared = { exists: 1, absent: 2, revision: 4, version: 8, value: 16 } as const;
const knownCompared = 31;

function comparisonBytes({ key, revision, version, value }: Comparison): number {
  const compared = (revision === undefined ? 0 : 8) + (version === undefined ? 0 : versionBytes);
  return 1 + 2 + key.length + compared + (value === undefined ? 0 : 4 + value.length);
}

function writeComparison(body: Buffer, from: number, { key, exists, revision, version, value }: Comparison): number {
  body[from] =
    (exists === undefined ? 0 : exists ? Compared.exists : Compared.absent) |
    (revision === undefined ? 0 : Compared.revision) |
    (version === undefined ? 0 : Compared.version) |
    (value === undefined ? 0 : Compared.value);
  let at = writeKey(body, from + 1, key);
  if (revision !== undefined) {
    writeU64(body, revision, at);
    at += 8;
  }
  if (version !== undefined) at = writeVersion(body, at, version);
  if (value === undefined) return at;
  at = writeU32(body, value.length, at);
  body.set(value, at);
  return at + value.length;
}

function readComparison(reader: ByteReader): Comparison {
  const which = reader.u8();
  if ((which & ~knownCompared) !== 0) throw new CommandFormatError('an unknown comparison');
  const key = reader.bytes(reader.u16());
  const exists = which & Compared.exists ? true : which & Compared.absent ? false : undefined;
  const revision = which & Compared.revision ? reader.u64() : undefined;
  const version = which & Compared.version ? readVersion(reader) : undefined;
  const value = which & Compared.value ? reader.bytes(reader.u32()) : undefined;
  return { key, exists, revision, version, value };
}
