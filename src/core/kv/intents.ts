/**
 * The records of transactions that span partitions. `commands/two-phase.ts` changes them, and
 * `server/service/transactions/coordinator.ts` explains the protocol. Integers are big-endian, and a list has a u16
 * count.
 *
 * ```
 * id        u32 home | u64 revision of the home's prepare
 *           u32 2^31 + home | u64 position in the home's log | u32 serial                 (feature level 3)
 * decision  u8 branch | participants, a list of: u32 partition, u64 revision of its prepare
 * record    u8 0 | id | u64 log time | u32 timeout | u32 generation | u64 revision | list of keys | share, to the end
 *           u8 1 | id | u64 log time | u32 timeout | decision
 * ```
 */
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import type { Version } from './revision.ts';

/** The home is the partition of the lowest hash. Revisions never repeat within a partition, so neither do ids. */
export interface TransactionId {
  readonly home: number;
  /** The revision of the home's prepare or, with a `serial`, of the last entry that the home had applied. */
  readonly revision: number;
  /** Set if the home does not prepare (`commands/commit.ts`). Distinguishes the ids that have the same revision. */
  readonly serial?: number | undefined;
}

const hasSerial = 2 ** 31;

/** Stored by position. With `neither`, an operation was rejected, and nothing is written. */
export const branches = ['then', 'otherwise', 'neither'] as const;

export interface Decision {
  readonly branch: (typeof branches)[number];
  /** The partitions other than the home, each with the revision of the intent that the decision rests on. */
  readonly participants: readonly { readonly partition: number; readonly revision: number }[];
}

interface Timed {
  readonly id: TransactionId;
  /** The log time at which the record was written. */
  readonly at: number;
  /** After this long the partition's leader stops waiting for the coordinator. */
  readonly timeoutMs: number;
}

/** A partition's share of an unfinished transaction. It locks the share's keys, and its writes get its version. */
export interface Intent extends Timed, Version {
  readonly type: 'intent';
  /** Without duplicates. */
  readonly keys: readonly Uint8Array[];
  /** An encoded transaction with the operations of both branches. */
  readonly share: Buffer;
}

/** Written at the decision, in place of the home's intent if it has one. It stays until every participant has finished. */
export interface Commit extends Timed {
  readonly type: 'commit';
  readonly decision: Decision;
}

export type TransactionRecord = Intent | Commit;

export function formatTransactionId({ home, revision, serial }: TransactionId): string {
  return serial === undefined ? `${home}-${revision}` : `${home}-${revision}-${serial}`;
}

export function writeTransactionId(writer: ByteWriter, { home, revision, serial }: TransactionId): ByteWriter {
  if (serial === undefined) return writer.u32(home).u64(revision);
  return writer
    .u32(hasSerial + home)
    .u64(revision)
    .u32(serial);
}

export function readTransactionId(reader: ByteReader): TransactionId {
  const [home, revision] = [reader.u32(), reader.u64()];
  return home < hasSerial ? { home, revision } : { home: home - hasSerial, revision, serial: reader.u32() };
}

export function writeBranch(writer: ByteWriter, branch: Decision['branch']): ByteWriter {
  return writer.u8(branches.indexOf(branch));
}

export function readBranch(reader: ByteReader): Decision['branch'] {
  const branch = branches[reader.u8()];
  if (branch === undefined) throw new CommandFormatError('unknown transaction branch');
  return branch;
}

export function writeParticipants(writer: ByteWriter, participants: Decision['participants']): ByteWriter {
  return writer.list(participants, ({ partition, revision }) => writer.u32(partition).u64(revision));
}

export function readParticipants(reader: ByteReader): Decision['participants'] {
  return reader.list(() => ({ partition: reader.u32(), revision: reader.u64() }));
}

export function writeDecision(writer: ByteWriter, { branch, participants }: Decision): ByteWriter {
  return writeParticipants(writeBranch(writer, branch), participants);
}

export function readDecision(reader: ByteReader): Decision {
  return { branch: readBranch(reader), participants: readParticipants(reader) };
}

export function encodeTransactionRecord(record: TransactionRecord): Buffer {
  const writer = new ByteWriter().flag(record.type === 'commit');
  writeTransactionId(writer, record.id).u64(record.at).u32(record.timeoutMs);
  if (record.type === 'commit') return writeDecision(writer, record.decision).finish();
  writer.u32(record.generation).u64(record.revision);
  return writer
    .list(record.keys, (key) => writer.key(key))
    .bytes(record.share)
    .finish();
}

export function readTransactionRecord(reader: ByteReader): TransactionRecord {
  const isCommit = reader.flag();
  const timed = { id: readTransactionId(reader), at: reader.u64(), timeoutMs: reader.u32() };
  if (isCommit) return { type: 'commit', ...timed, decision: readDecision(reader) };
  const version = { generation: reader.u32(), revision: reader.u64() };
  const keys = reader.list(() => reader.bytes(reader.u16()));
  return { type: 'intent', ...timed, ...version, keys, share: reader.rest() };
}
