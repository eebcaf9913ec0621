/**
 * The body of a command entry. It is encoded once, and the same bytes go to the log, the network and the disk. This
 * format is final; `test/core/kv/command.test.ts` holds its golden bytes. Integers are big-endian.
 *
 * ```
 *  0  u8   command version (1)
 *  1  u8   flags: bit 0 = an idempotency block follows the header
 *  2  u8   limit factor minus 1; 0 before feature level 6
 *  3  u8   reserved, 0
 *  4  u64  log time in ms, stamped by the leader that appends it
 * 12  u32  range epoch under which it was routed, checked again at apply
 * 16  u32  partition generation
 * 20  idempotency block (`idempotency.ts`)      if flags bit 0
 *     the command, as its module in `commands/` describes
 * ```
 */
import { asBuffer, readU64, writeU32, writeU64 } from '../../base/bytes.ts';
import { ByteReader, CommandFormatError } from './byte-reader.ts';
import { batchCode } from './commands/batch.ts';
import { compoundHeadBytes } from './commands/compound.ts';
import { isRenewal, lease, type LeaseStep } from './commands/lease.ts';
import { splitCodec } from './commands/split-codec.ts';
import { anyCommand, type Command } from './commands/table.ts';
import { dedupBytes, dedupDigestBytes, readDedup, writeDedup } from './idempotency.ts';
import { isPrepare, isSettlement } from './commands/two-phase-codec.ts';
import type { Dedup, RequestName } from './types.ts';

export { CommandFormatError } from './byte-reader.ts';

export const commandVersion = 1;
export const commandHeaderBytes = 20;
const dedupFlag = 1;
/** The slots of transaction records are numbered in 16 bits. */
const limitFactorMax = 15;
const bytesPerOperation = 256;
const estimatedOperationsMax = 256;

/** The header fields that only the leader knows. */
export interface CommandStamp {
  readonly logTime: number;
  /** Always 1. A split does not change it: a partition that has been split checks its range for every command. */
  readonly rangeEpoch: number;
  readonly generation: number;
  /**
   * Multiplies the limits on leases, transaction records and touched bytes for this entry. Default: 1. Safety: it is in
   * the entry, so every replica applies the same limits, and an older entry keeps the result that it had.
   */
  readonly limitFactor?: number;
}

export interface DecodedCommand {
  readonly stamp: Required<CommandStamp>;
  readonly dedup: Dedup | undefined;
  readonly command: Command;
}

/** Leaves the stamp empty. The format allows keys of 1 to 65,535 bytes; `limits.keyBytesMax` is checked earlier. */
export function encodeCommand(command: Command, dedup?: Dedup): Buffer {
  const headBytes = commandHeaderBytes + (dedup === undefined ? 0 : dedupBytes(dedup));
  const body = Buffer.allocUnsafe(headBytes + anyCommand.bytes(command));
  body.fill(0, 0, commandHeaderBytes);
  body[0] = commandVersion;
  if (dedup !== undefined) {
    body[1] = dedupFlag;
    writeDedup(body, commandHeaderBytes, dedup);
  }
  anyCommand.write(body, headBytes, command);
  return body;
}

/** Writes the stamp in place. Call it once, before the body is handed to Raft. */
export function stampCommand(body: Buffer, stamp: CommandStamp): void {
  body[2] = (stamp.limitFactor ?? 1) - 1;
  writeU64(body, stamp.logTime, 4);
  writeU32(body, stamp.rangeEpoch, 12);
  writeU32(body, stamp.generation, 16);
}

export function stampedTime(body: Uint8Array): number {
  return readU64(asBuffer(body), 4);
}

export function stampedGeneration(body: Buffer): number {
  return body.readUInt32BE(16);
}

/** Keys and values are views of `body`. Throws a CommandFormatError for bytes that `encodeCommand` never writes. */
export function decodeCommand(body: Buffer): DecodedCommand {
  const version = body.length > 0 ? body[0] : undefined;
  if (version !== commandVersion) {
    throw new CommandFormatError(`command version ${version ?? 'missing'}: this node supports ${commandVersion}`);
  }
  const reader = new ByteReader(body, 1);
  const flags = reader.u8();
  const limitFactor = reader.u8() + 1;
  if (flags > dedupFlag || limitFactor > limitFactorMax || reader.u8() !== 0) {
    throw new CommandFormatError('unknown command flags');
  }
  const stamp = { logTime: reader.u64(), rangeEpoch: reader.u32(), generation: reader.u32(), limitFactor };
  const dedup = flags === dedupFlag ? readDedup(reader) : undefined;
  if (flags === dedupFlag && dedup === undefined) throw new CommandFormatError('an empty idempotency key');
  return { stamp, dedup, command: anyCommand.read(reader) };
}

export function isLeaseRenewal(body: Buffer): boolean {
  return body[1] === 0 && isRenewal(body, commandHeaderBytes);
}

/** Undefined for another kind of command, which is not decoded. */
export function leaseStepOf(body: Buffer): LeaseStep | undefined {
  const command = body[1] === 0 && body[commandHeaderBytes] === lease.code ? decodeCommand(body).command : undefined;
  return command?.type === 'lease' ? command : undefined;
}

/** The request that a command belongs to. A prepare replays its result, and records one if it fails early. */
export function requestOf({ dedup, command }: DecodedCommand): Dedup | undefined {
  return dedup ?? (command.type === 'two_phase' && command.step === 'prepare' ? command.request : undefined);
}

/** Whether an encoded command is a step that ends a transaction. Refusing one would keep keys locked. */
export function settlesTransaction(body: Buffer): boolean {
  return isSettlement(body, commandStart(body));
}

/**
 * Whether the command passes the queues and limits that client load can fill. Clients can keep a node at its limits,
 * which must not expire leases, keep keys locked or stall a split.
 */
export function ignoresLoad(body: Buffer): boolean {
  return isLeaseRenewal(body) || settlesTransaction(body) || isSplitStep(body);
}

/** The operations of an encoded command, which is not decoded. For a transaction or a lease step, it is an estimate. */
export function operationsIn(body: Buffer): number {
  const start = commandStart(body);
  const code = body.readUInt8(start);
  // The codes of single operations precede those of all other commands.
  if (code < batchCode) return 1;
  if (code !== batchCode) return Math.min(estimatedOperationsMax, Math.ceil(body.length / bytesPerOperation));
  let count = 0;
  for (let at = start + compoundHeadBytes; at < body.length; count += 1) {
    const nameLength = body.readUInt8(at);
    at += nameLength === 0 ? 1 : 1 + nameLength + dedupDigestBytes;
    at += 4 + body.readUInt32BE(at);
  }
  return count;
}

/** Whether an encoded command is one operation or a batch. Either changes only keys that its bytes contain. */
export function isOperationOrBatch(body: Buffer): boolean {
  return body.readUInt8(commandStart(body)) <= batchCode;
}

function commandStart(body: Buffer): number {
  if (body[1] !== dedupFlag) return commandHeaderBytes;
  return commandHeaderBytes + 1 + body.readUInt8(commandHeaderBytes) + dedupDigestBytes;
}

/**
 * Whether an encoded command is a step of a split. Its leader bounds how many are in flight. They bypass the limits on
 * writes in flight, because clients can keep those limits exhausted.
 */
export function isSplitStep(body: Buffer): boolean {
  return body[1] === 0 && body[commandHeaderBytes] === splitCodec.code;
}

/** The names of the idempotency records that an encoded command may use. Decodes the operations only of a prepare. */
export function requestNames(body: Buffer): readonly RequestName[] {
  if (body[1] === dedupFlag) {
    const dedup = readDedup(new ByteReader(body, commandHeaderBytes));
    return dedup === undefined ? [] : [dedup.name];
  }
  if (isPrepare(body, commandHeaderBytes)) {
    const request = requestOf(decodeCommand(body));
    return request === undefined ? [] : [request.name];
  }
  if (body[commandHeaderBytes] !== batchCode) return [];
  const reader = new ByteReader(body, commandHeaderBytes + compoundHeadBytes);
  const names: RequestName[] = [];
  while (!reader.isAtEnd()) {
    const dedup = readDedup(reader);
    if (dedup !== undefined) names.push(dedup.name);
    reader.bytes(reader.u32());
  }
  return names;
}
