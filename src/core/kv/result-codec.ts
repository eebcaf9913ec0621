/**
 * Encodes a command's result, which is stored for retries and sent between nodes. Integers are big-endian, and each
 * code documents its layout. `test/core/kv/result-codec.test.ts` has golden bytes.
 */
import { writeU16, writeU32, writeU64 } from '../../base/bytes.ts';
import { ByteReader, CommandFormatError } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { readDecision, writeDecision } from './intents.ts';
import { readLeaseRecord, writeLeaseRecord } from './leases.ts';
import { readVersion, versionBytes, writeVersion } from './operation-head.ts';
import { readRestoreRecord, restoreRecordBytes, writeRestoreRecord } from './restore-record.ts';
import {
  rejectionReasons,
  type CommandResult,
  type OperationResult,
  type RejectionReason,
  type Trial,
  type ValueRecord,
} from './types.ts';

const Code = {
  /** version, u8 created, u64 expires at */
  put: 1,
  /** u64 revision */
  deleted: 2,
  not_found: 3,
  /** version, u64 expires at, u16 content type length, content type, u32 value length, value */
  value: 4,
  /** u8 whether there is a value, its version */
  condition_failed: 5,
  key_reused: 6,
  /** u8 position in `rejectionReasons` */
  rejected: 7,
  session_expired: 8,
  restoring: 9,
  /** u8 accepted, version, u64 keys, restore record */
  restore: 10,
  /** u8 accepted, u64 revision */
  split: 11,
  /** u16 count, encoded results */
  batch: 16,
  /** u8 succeeded, u16 count, encoded results */
  transaction: 17,
  /** u32 expired, u32 forgotten */
  swept: 18,
  /** u32 epoch */
  wrong_epoch: 19,
  result_too_large: 20,
  /** u8 succeeded, u16 position of the operation, u8 position in `rejectionReasons` */
  aborted: 21,
  /** u16 count, each record (`leases.ts`) */
  leases: 22,
  /** u8 more, u16 count, each: u16 length, key */
  keys: 23,
  /** u64 revision, u8 holds, the encoded results of `then` and of `otherwise` */
  prepared: 40,
  /** u8 position in `settledStates`, the decision of a commit (`intents.ts`) */
  settled: 41,
  locked: 42,
} as const;

const settledStates = ['committed', 'released', 'absent'] as const;

export function encodeResult(result: CommandResult): Buffer {
  const bytes = Buffer.allocUnsafe(resultBytes(result));
  writeResult(bytes, 0, result);
  return bytes;
}

/** Records are views of `bytes`. Throws CommandFormatError for anything that `encodeResult` does not write. */
export function decodeResult(bytes: Buffer): CommandResult {
  const reader = new ByteReader(bytes);
  const result = readResult(reader);
  reader.end('a result');
  return result;
}

export function decodeTrial(bytes: Buffer): Trial {
  return asTrial(decodeResult(bytes));
}

function asTrial(result: CommandResult): Trial {
  if (result.type === 'transaction' || result.type === 'aborted') return result;
  throw new CommandFormatError(`expected the result of a transaction, found ${result.type}`);
}

export function resultBytes(result: CommandResult): number {
  switch (result.type) {
    case 'put':
      return 1 + versionBytes + 1 + 8;
    case 'deleted':
      return 1 + 8;
    case 'not_found':
    case 'key_reused':
    case 'session_expired':
    case 'restoring':
    case 'locked':
    case 'result_too_large':
      return 1;
    case 'prepared':
      return 1 + 8 + 1 + resultBytes(result.then) + resultBytes(result.otherwise);
    case 'split':
      return 2 + 8;
    case 'restore':
      return 2 + versionBytes + 8 + restoreRecordBytes(result.record);
    case 'value': {
      const { contentType, value } = result.record;
      return 1 + versionBytes + 8 + 2 + (contentType === '' ? 0 : Buffer.byteLength(contentType)) + 4 + value.length;
    }
    case 'condition_failed':
      return 2 + (result.current === undefined ? 0 : versionBytes);
    case 'rejected':
      return 2;
    case 'aborted':
      return 5;
    case 'batch':
      return 3 + sum(result.results);
    case 'transaction':
      return 4 + sum(result.results);
    case 'swept':
      return 1 + 4 + 4;
    case 'wrong_epoch':
      return 1 + 4;
    case 'leases':
    case 'keys':
    case 'settled':
      return 1 + writtenFields(result).length;
  }
}

function writtenFields(result: Extract<CommandResult, { type: 'leases' | 'keys' | 'settled' }>): Buffer {
  const writer = new ByteWriter();
  if (result.type === 'leases') writer.list(result.records, (record) => writeLeaseRecord(writer, record));
  else if (result.type === 'keys') writer.flag(result.more).list(result.keys, (key) => writer.key(key));
  else {
    writer.u8(settledStates.indexOf(result.state));
    if (result.state === 'committed') writeDecision(writer, result.decision);
  }
  return writer.finish();
}

function sum(results: readonly OperationResult[]): number {
  return results.reduce((bytes, result) => bytes + resultBytes(result), 0);
}

/** Returns the end of the encoding. */
export function writeResult(bytes: Buffer, from: number, result: CommandResult): number {
  const at = bytes.writeUInt8(Code[result.type], from);
  switch (result.type) {
    case 'put': {
      const createdAt = writeVersion(bytes, at, result);
      bytes[createdAt] = result.created ? 1 : 0;
      writeU64(bytes, result.expiresAt, createdAt + 1);
      return createdAt + 9;
    }
    case 'deleted':
      writeU64(bytes, result.revision, at);
      return at + 8;
    case 'not_found':
    case 'key_reused':
    case 'session_expired':
    case 'restoring':
    case 'locked':
    case 'result_too_large':
      return at;
    case 'prepared':
      writeU64(bytes, result.revision, at);
      bytes[at + 8] = result.holds ? 1 : 0;
      return writeResult(bytes, writeResult(bytes, at + 9, result.then), result.otherwise);
    case 'split':
      writeU64(bytes, result.revision, bytes.writeUInt8(result.accepted ? 1 : 0, at));
      return at + 1 + 8;
    case 'restore': {
      const keysAt = writeVersion(bytes, bytes.writeUInt8(result.accepted ? 1 : 0, at), result);
      writeU64(bytes, result.keys, keysAt);
      return writeRestoreRecord(bytes, keysAt + 8, result.record);
    }
    case 'value':
      return writeRecord(bytes, at, result.record);
    case 'condition_failed':
      bytes[at] = result.current === undefined ? 0 : 1;
      return result.current === undefined ? at + 1 : writeVersion(bytes, at + 1, result.current);
    case 'rejected':
      return bytes.writeUInt8(rejectionReasons.indexOf(result.reason), at);
    case 'aborted':
      bytes[at] = result.succeeded ? 1 : 0;
      return bytes.writeUInt8(rejectionReasons.indexOf(result.reason), bytes.writeUInt16BE(result.position, at + 1));
    case 'batch':
      return writeResults(bytes, at, result.results);
    case 'transaction':
      bytes[at] = result.succeeded ? 1 : 0;
      return writeResults(bytes, at + 1, result.results);
    case 'swept':
      return bytes.writeUInt32BE(result.forgotten, bytes.writeUInt32BE(result.expired, at));
    case 'wrong_epoch':
      return bytes.writeUInt32BE(result.epoch, at);
    case 'leases':
    case 'keys':
    case 'settled':
      return at + writtenFields(result).copy(bytes, at);
  }
}

function writeResults(bytes: Buffer, from: number, results: readonly OperationResult[]): number {
  return results.reduce((at, result) => writeResult(bytes, at, result), bytes.writeUInt16BE(results.length, from));
}

function writeRecord(bytes: Buffer, from: number, record: ValueRecord): number {
  const expiresAt = writeVersion(bytes, from, record);
  writeU64(bytes, record.expiresAt, expiresAt);
  const typeAt = expiresAt + 8;
  const typeBytes = record.contentType === '' ? 0 : bytes.write(record.contentType, typeAt + 2);
  const valueAt = writeU32(bytes, record.value.length, writeU16(bytes, typeBytes, typeAt) + typeBytes);
  bytes.set(record.value, valueAt);
  return valueAt + record.value.length;
}

function readResult(reader: ByteReader): CommandResult {
  const code = reader.u8();
  switch (code) {
    case Code.restoring:
      return { type: 'restoring' };
    case Code.restore: {
      const head = { accepted: reader.flag(), ...readVersion(reader), keys: reader.u64() };
      return { type: 'restore', ...head, record: readRestoreRecord(reader) };
    }
    case Code.split:
      return { type: 'split', accepted: reader.flag(), revision: reader.u64() };
    case Code.batch:
      return { type: 'batch', results: readResults(reader) };
    case Code.transaction:
      return { type: 'transaction', succeeded: reader.flag(), results: readResults(reader) };
    case Code.aborted:
      return { type: 'aborted', succeeded: reader.flag(), position: reader.u16(), reason: readReason(reader) };
    case Code.swept:
      return { type: 'swept', expired: reader.u32(), forgotten: reader.u32() };
    case Code.wrong_epoch:
      return { type: 'wrong_epoch', epoch: reader.u32() };
    case Code.locked:
      return { type: 'locked' };
    case Code.prepared: {
      const [revision, holds] = [reader.u64(), reader.flag()];
      return {
        type: 'prepared',
        revision,
        holds,
        then: asTrial(readResult(reader)),
        otherwise: asTrial(readResult(reader)),
      };
    }
    case Code.settled: {
      const state = settledStates[reader.u8()];
      if (state === undefined) throw new CommandFormatError('unknown transaction state');
      return state === 'committed'
        ? { type: 'settled', state, decision: readDecision(reader) }
        : { type: 'settled', state };
    }
    case Code.leases:
      return { type: 'leases', records: reader.list(() => readLeaseRecord(reader)) };
    case Code.keys:
      return { type: 'keys', more: reader.flag(), keys: reader.list(() => reader.bytes(reader.u16())) };
    case Code.result_too_large:
      return { type: 'result_too_large' };
    default:
      return readOperationResult(reader, code);
  }
}

function readResults(reader: ByteReader): OperationResult[] {
  return reader.list(() => readOperationResult(reader, reader.u8()));
}

function readOperationResult(reader: ByteReader, code: number): OperationResult {
  switch (code) {
    case Code.put:
      return { type: 'put', ...readVersion(reader), created: reader.flag(), expiresAt: reader.u64() };
    case Code.deleted:
      return { type: 'deleted', revision: reader.u64() };
    case Code.not_found:
      return { type: 'not_found' };
    case Code.key_reused:
      return { type: 'key_reused' };
    case Code.session_expired:
      return { type: 'session_expired' };
    case Code.rejected:
      return { type: 'rejected', reason: readReason(reader) };
    case Code.value:
      return { type: 'value', record: readRecord(reader) };
    case Code.condition_failed:
      return { type: 'condition_failed', current: reader.flag() ? readVersion(reader) : undefined };
    default:
      throw new CommandFormatError(`unknown result type ${code}`);
  }
}

function readReason(reader: ByteReader): RejectionReason {
  const code = reader.u8();
  const reason = rejectionReasons[code];
  if (reason === undefined) throw new CommandFormatError(`unknown rejection reason ${code}`);
  return reason;
}

function readRecord(reader: ByteReader): ValueRecord {
  const { revision, generation } = readVersion(reader);
  const expiresAt = reader.u64();
  const contentType = reader.text(reader.u16());
  return { revision, generation, expiresAt, contentType, value: reader.bytes(reader.u32()) };
}
