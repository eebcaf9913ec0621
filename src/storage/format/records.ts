/** The log database's records. `test/storage/format/records.test.ts` pins their bytes. */
import { readU32, readU64, type Scratch, writeU32, writeU64 } from '../../base/bytes.ts';
import type { Entry, EntryKind, HardState, LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import {
  indexKeyBytes,
  indexOfKey,
  keyPrefixBytes,
  nodePartition,
  partitionOfKey,
  RecordKind,
  writeKeyPrefix,
} from './keys.ts';
import {
  checksumBytes,
  corruptRecord,
  decodeNumbers,
  decodeNumbersAndBody,
  encodeNumbers,
  seal,
  unseal,
  version,
  type EncodedRecord,
} from './sealing.ts';

/** version, kind, term, predecessor's checksum */
const entryHeaderBytes = 1 + 1 + 8 + 4;
/** Upper bound on a record's size without its body, for estimates before encoding. */
export const recordOverheadBytes = indexKeyBytes + entryHeaderBytes + checksumBytes;

/** The first stored index, with the term and checksum of the preceding entry, which is no longer stored. */
export interface LogStart {
  readonly firstIndex: LogIndex;
  /** Both refer to the entry at `firstIndex - 1`, and are 0 if the log starts at index 1. */
  readonly previousTerm: Term;
  readonly previousChecksum: number;
}

/** A stored log entry with its links in the checksum chain. */
export interface ChainedEntry {
  readonly entry: Entry;
  readonly previousChecksum: number;
  readonly checksum: number;
}

/** One per batch, each under its own key. See `../batch-sequence.ts`. */
export interface SequenceRecord {
  /** 1 for the first batch of a database. */
  readonly sequence: number;
  /** The oldest sequence record that remains after this batch. */
  readonly firstSequence: number;
  /** The start counter of the node when it wrote the batch. */
  readonly startCount: number;
  /** The size of the batch's keys and values, excluding this record. */
  readonly batchBytes: number;
  readonly previousChecksum: number;
}

export function encodeEntry(
  scratch: Scratch,
  partition: PartitionId,
  entry: Entry,
  previousChecksum: number,
): EncodedRecord {
  const end = indexKeyBytes + entryHeaderBytes + entry.body.length;
  const bytes = scratch.take(end + checksumBytes);
  writeKeyPrefix(bytes, partition, RecordKind.logEntry);
  writeU64(bytes, entry.index, keyPrefixBytes);
  bytes[indexKeyBytes] = version;
  bytes[indexKeyBytes + 1] = entry.kind;
  writeU64(bytes, entry.term, indexKeyBytes + 2);
  writeU32(bytes, previousChecksum, indexKeyBytes + 10);
  bytes.set(entry.body, indexKeyBytes + entryHeaderBytes);
  return seal(bytes, indexKeyBytes, end);
}

export function decodeEntry(key: Buffer, value: Buffer): ChainedEntry {
  const partition = partitionOfKey(key);
  const index = indexOfKey(key);
  const checksum = unseal(key, value, entryHeaderBytes, () => `log entry ${index}`);
  const kind = value[1] as EntryKind;
  if (kind > 2) throw corruptRecord(partition, `log entry ${index}`, `has the unknown kind ${kind}`);
  const term = readU64(value, 2) as Term;
  const body = value.subarray(entryHeaderBytes, value.length - checksumBytes);
  return { entry: { index, term, kind, body }, previousChecksum: readU32(value, 10), checksum };
}

export function encodeHardState(scratch: Scratch, partition: PartitionId, state: HardState): EncodedRecord {
  return encodeNumbers(scratch, partition, RecordKind.hardState, [state.currentTerm, state.votedFor]);
}

export function decodeHardState(key: Buffer, value: Buffer): HardState {
  const [currentTerm, votedFor] = decodeNumbers(key, value, 2, () => 'hard state');
  return { currentTerm: currentTerm as Term, votedFor: votedFor as ReplicaId };
}

/** The id of the replica that owns the group's records. Stored only if the partition map does not imply it. */
export function encodeReplica(scratch: Scratch, partition: PartitionId, replicaId: ReplicaId): EncodedRecord {
  return encodeNumbers(scratch, partition, RecordKind.replica, [replicaId]);
}

export function decodeReplica(key: Buffer, value: Buffer): ReplicaId {
  const [replicaId] = decodeNumbers(key, value, 1, () => 'replica');
  return replicaId as ReplicaId;
}

/** A tombstone: the replica ids that are permanently retired on this node. */
export interface TombstoneRecord {
  /** The highest retired id. All lower ones are retired too. */
  readonly through: ReplicaId;
  /** The log entries that remain to be deleted. There are none if `firstIndex > lastIndex`. */
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** The body of the newest committed configuration that the replica knew. */
  readonly configuration: Uint8Array;
}

export function encodeTombstone(scratch: Scratch, partition: PartitionId, dead: TombstoneRecord): EncodedRecord {
  const fields = [dead.through, dead.firstIndex, dead.lastIndex];
  return encodeNumbers(scratch, partition, RecordKind.dead, fields, { body: dead.configuration });
}

export function decodeTombstone(key: Buffer, value: Buffer): TombstoneRecord {
  const { fields, body } = decodeNumbersAndBody(key, value, 3, () => 'tombstone');
  const [through, firstIndex, lastIndex] = fields;
  return {
    through: through as ReplicaId,
    firstIndex: firstIndex as LogIndex,
    lastIndex: lastIndex as LogIndex,
    configuration: body,
  };
}

export function encodeLogStart(scratch: Scratch, partition: PartitionId, start: LogStart): EncodedRecord {
  const fields = [start.firstIndex, start.previousTerm, start.previousChecksum];
  return encodeNumbers(scratch, partition, RecordKind.logStart, fields);
}

export function decodeLogStart(key: Buffer, value: Buffer): LogStart {
  const [firstIndex, previousTerm, previousChecksum] = decodeNumbers(key, value, 3, () => 'log start');
  return {
    firstIndex: firstIndex as LogIndex,
    previousTerm: previousTerm as Term,
    previousChecksum: previousChecksum as number,
  };
}

export function encodeSequence(scratch: Scratch, record: SequenceRecord): EncodedRecord {
  const fields = [record.firstSequence, record.startCount, record.batchBytes, record.previousChecksum];
  return encodeNumbers(scratch, nodePartition, RecordKind.batchSequence, fields, { index: record.sequence });
}

export function decodeSequence(key: Buffer, value: Buffer): SequenceRecord & { readonly checksum: number } {
  const sequence: number = indexOfKey(key);
  const [firstSequence = 0, startCount = 0, batchBytes = 0, previousChecksum = 0] = decodeNumbers(
    key,
    value,
    4,
    () => `batch sequence ${sequence}`,
  );
  const checksum = readU32(value, value.length - checksumBytes);
  return { sequence, firstSequence, startCount, batchBytes, previousChecksum, checksum };
}
