/**
 * The encoding of `two-phase.ts`: the code, u8 position in `steps`, and then (`../intents.ts` has the parts)
 *
 * ```
 * prepare  id | u32 timeout | u32 read limit | u8 waits | u8 fails early | idempotency block, or a single 0 |
 *          transaction, to the end
 * decide   id | decision | result, to the end
 * abort    id
 * finish   id | u64 revision | u8 branch
 * forget   u16 count | ids
 * commit   id | u32 timeout | u32 read limit | participants | u8 the other comparisons hold | for `then` and for
 *          `otherwise`: u16 count, u16 positions, u32 length, the other results | transaction, to the end
 * fence    id
 * ```
 */
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import { ByteWriter } from '../byte-writer.ts';
import { readDedup } from '../idempotency.ts';
import {
  readBranch,
  readDecision,
  readParticipants,
  readTransactionId,
  writeBranch,
  writeDecision,
  writeParticipants,
  writeTransactionId,
  type Decision,
  type TransactionId,
} from '../intents.ts';
import { decodeTrial, encodeResult, resultBytes, writeResult } from '../result-codec.ts';
import type { Dedup, Trial } from '../types.ts';
import type { CommitStep } from './commit.ts';
import type { CommandSpec } from './spec.ts';
import type { TransactionCommand } from './transaction.ts';

export type TwoPhaseCommand = { readonly type: 'two_phase' } & TwoPhaseStep;

export type TwoPhaseStep =
  | Prepare
  /** At the home. Commits if the intent is still there, and returns `result`, which is recorded for retries. */
  | { readonly step: 'decide'; readonly id: TransactionId; readonly decision: Decision; readonly result: Trial }
  /** Removes the intent unless the transaction has committed, which only the home knows. */
  | { readonly step: 'abort'; readonly id: TransactionId }
  | CommitStep
  /** At the home, in place of `abort` for an id with a `serial`. Prevents the commit unless it has been applied. */
  | { readonly step: 'fence'; readonly id: TransactionId }
  | Finish
  /** At the home, once every participant has finished. */
  | { readonly step: 'forget'; readonly ids: readonly TransactionId[] };

export interface Prepare {
  readonly step: 'prepare';
  /** At the home, `revision` is 0, and the entry's revision takes its place. */
  readonly id: TransactionId;
  readonly timeoutMs: number;
  /** The limit on the values that the gets of both branches return. */
  readonly readBytesMax: number;
  /** Whether the leader waits for locked keys. The state machine ignores it. */
  readonly waits: boolean;
  /** No share has an `otherwise`. If a comparison fails, the prepare then locks nothing, and reports revision 0. */
  readonly failsEarly: boolean;
  /** At the home: if this request has a result already, the prepare returns it and does nothing. */
  readonly request: Dedup | undefined;
  readonly share: TransactionCommand;
}

/** At a participant. */
export interface Finish {
  readonly step: 'finish';
  readonly id: TransactionId;
  /** The revision of the intent that the decision names. */
  readonly revision: number;
  readonly branch: Decision['branch'];
}

type ShareCodecSpec = CommandSpec<TransactionCommand>;

const code = 40;
const steps = ['prepare', 'decide', 'abort', 'finish', 'forget', 'commit', 'fence'] as const;

export function twoPhaseCodec(
  shares: ShareCodecSpec,
): Pick<CommandSpec<TwoPhaseCommand>, 'code' | 'bytes' | 'write' | 'read'> {
  return {
    code,
    bytes(command) {
      const bytes = 1 + encodeHead(command).length;
      if ('share' in command) return bytes + shares.bytes(command.share);
      return command.step === 'decide' ? bytes + resultBytes(command.result) : bytes;
    },
    write(body, from, command) {
      const at = from + 1 + encodeHead(command).copy(body, from + 1);
      if ('share' in command) return writeShare(shares, body, at, command.share);
      return command.step === 'decide' ? writeResult(body, at, command.result) : at;
    },
    read(reader) {
      const step = readStep(shares, reader);
      reader.end('a transaction step');
      return { type: 'two_phase', ...step };
    },
  };
}

/** Whether the encoded command at `at` is a step without a share, which only ends a transaction. */
export function isSettlement(body: Buffer, at: number): boolean {
  const step = body[at] === code ? steps[body.readUInt8(at + 1)] : undefined;
  return step !== undefined && step !== 'prepare' && step !== 'commit';
}

export function isPrepare(body: Buffer, at: number): boolean {
  return body[at] === code && steps[body.readUInt8(at + 1)] === 'prepare';
}

export function encodeTransactionShare(shares: ShareCodecSpec, share: TransactionCommand): Buffer {
  const bytes = Buffer.allocUnsafe(shares.bytes(share));
  writeShare(shares, bytes, 0, share);
  return bytes;
}

function writeShare(shares: ShareCodecSpec, body: Buffer, at: number, share: TransactionCommand): number {
  body[at] = shares.code;
  return shares.write(body, at, share);
}

function encodeHead(command: TwoPhaseStep): Buffer {
  const writer = new ByteWriter().u8(steps.indexOf(command.step));
  if (command.step === 'forget') return writer.list(command.ids, (id) => writeTransactionId(writer, id)).finish();
  writeTransactionId(writer, command.id);
  if (command.step === 'decide') writeDecision(writer, command.decision);
  if (command.step === 'finish') writeBranch(writer.u64(command.revision), command.branch);
  if (command.step === 'commit') writeCommit(writer, command);
  if (command.step === 'prepare') {
    const { timeoutMs, readBytesMax, waits, failsEarly, request } = command;
    writer.u32(timeoutMs).u32(readBytesMax).flag(waits).flag(failsEarly);
    if (request === undefined) writer.u8(0);
    else writer.u8(request.name.length).bytes(request.name).bytes(request.digest);
  }
  return writer.finish();
}

function writeCommit(
  writer: ByteWriter,
  { timeoutMs, readBytesMax, participants, others, positions }: CommitStep,
): void {
  writeParticipants(writer.u32(timeoutMs).u32(readBytesMax), participants).flag(others.holds);
  for (const branch of ['then', 'otherwise'] as const) {
    const trial = encodeResult(others[branch]);
    writer.list(positions[branch], (position) => writer.u16(position));
    writer.u32(trial.length).bytes(trial);
  }
}

function readCommit(shares: ShareCodecSpec, reader: ByteReader): Omit<CommitStep, 'step' | 'id'> {
  const [timeoutMs, readBytesMax] = [reader.u32(), reader.u32()];
  const [participants, holds] = [readParticipants(reader), reader.flag()];
  const readOne = () => ({
    positions: reader.list(() => reader.u16()),
    trial: decodeTrial(reader.bytes(reader.u32())),
  });
  const [then, otherwise] = [readOne(), readOne()];
  const others = { holds, then: then.trial, otherwise: otherwise.trial };
  const positions = { then: then.positions, otherwise: otherwise.positions };
  return { timeoutMs, readBytesMax, participants, others, positions, share: readShare(shares, reader) };
}

function readShare(shares: ShareCodecSpec, reader: ByteReader): TransactionCommand {
  if (reader.u8() !== shares.code) throw new CommandFormatError('a prepare or commit without a transaction');
  return shares.read(reader);
}

function readStep(shares: ShareCodecSpec, reader: ByteReader): TwoPhaseStep {
  const step = steps[reader.u8()];
  if (step === undefined) throw new CommandFormatError('unknown transaction step');
  if (step === 'forget') return { step, ids: reader.list(() => readTransactionId(reader)) };
  const id = readTransactionId(reader);
  switch (step) {
    case 'prepare': {
      const [timeoutMs, readBytesMax, waits, failsEarly] = [reader.u32(), reader.u32(), reader.flag(), reader.flag()];
      const request = readDedup(reader);
      return { step, id, timeoutMs, readBytesMax, waits, failsEarly, request, share: readShare(shares, reader) };
    }
    case 'decide':
      return { step, id, decision: readDecision(reader), result: decodeTrial(reader.rest()) };
    case 'commit':
      return { step, id, ...readCommit(shares, reader) };
    case 'abort':
    case 'fence':
      return { step, id };
    case 'finish':
      return { step, id, revision: reader.u64(), branch: readBranch(reader) };
  }
}
