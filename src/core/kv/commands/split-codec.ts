/**
 * The encoding of `split.ts`: the code, u8 position in `steps`, then the step's fields in the order of `SplitStep`.
 * Integers are big-endian. A list has a u16 count, and a key a u16 length.
 */
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import { ByteWriter } from '../byte-writer.ts';
import {
  readAbandonment,
  readChildRecord,
  readHashRange,
  writeAbandonment,
  writeChildRecord,
  writeHashRange,
  type Abandonment,
  type ChildRecord,
  type HashRange,
} from '../range-record.ts';
import { readRow, writeRow, type SplitRow } from '../split-rows.ts';
import type { CommandSpec } from './spec.ts';

export type SplitCommand = { readonly type: 'split' } & SplitStep;

export type SplitStep =
  /** Starts an attempt, whose number is the entry's revision. A bootstrap partition takes `range` as its own. */
  | { readonly step: 'begin'; readonly range: HashRange }
  | { readonly step: 'reset'; readonly attempt: number; readonly range: HashRange }
  /** `loads` counts this one too. */
  | { readonly step: 'load'; readonly attempt: number; readonly loads: number; readonly rows: readonly SplitRow[] }
  | Narrow
  | { readonly step: 'open'; readonly attempt: number; readonly loads: number; readonly revisionBase: number }
  /** `release` lets `drop` delete the child's rows, and `finish` records that none is left. */
  | { readonly step: 'release' | 'finish'; readonly child: number }
  | { readonly step: 'drop'; readonly keys: readonly Uint8Array[] }
  | Recover
  /** Ends the split for good, and needs feature level 6. It may precede `begin`, and takes `range` like it. */
  | ({ readonly step: 'abandon'; readonly range: HashRange } & Abandonment);

/** Gives up the child's range. This is the point of no return. */
export interface Narrow {
  readonly step: 'narrow';
  readonly attempt: number;
  readonly loads: number;
  /** Its index is the one that this entry must have. Its revision is ignored. */
  readonly child: ChildRecord;
  /** The counters of the child's machine state. */
  readonly keys: number;
  readonly bytes: number;
}

/** Written only by a forced recovery, for a replica that may have missed steps which took effect. */
export interface Recover {
  readonly step: 'recover';
  /** The range that the partition was created with. */
  readonly range: HashRange;
  /** Whether a child opens with the rows that it has. */
  readonly opens: boolean;
  /** The partitions that were split off, oldest first. Their positions are ignored. */
  readonly children: readonly ChildRecord[];
  /** The splits that were abandoned. Absent if there are none, as always below feature level 6. */
  readonly abandoned?: readonly Abandonment[];
}

/** Stored by position: only append. */
const steps = ['begin', 'reset', 'load', 'narrow', 'open', 'release', 'drop', 'finish', 'recover', 'abandon'] as const;

export const splitCodec: Pick<CommandSpec<SplitCommand>, 'code' | 'bytes' | 'write' | 'read'> = {
  code: 33,
  bytes: (command) => 1 + encode(command).length,
  write(body, at, command) {
    const fields = encode(command);
    body.set(fields, at + 1);
    return at + 1 + fields.length;
  },
  read(reader) {
    const step = readStep(reader);
    reader.end('a split step');
    return { type: 'split', ...step };
  },
};

function encode(command: SplitStep): Buffer {
  return writeFields(new ByteWriter().u8(steps.indexOf(command.step)), command).finish();
}

function writeFields(writer: ByteWriter, command: SplitStep): ByteWriter {
  switch (command.step) {
    case 'begin':
      return writeHashRange(writer, command.range);
    case 'reset':
      return writeHashRange(writer.u64(command.attempt), command.range);
    case 'load':
      writer.u64(command.attempt).u32(command.loads);
      return writer.list(command.rows, (row) => writeRow(writer, row));
    case 'narrow':
      writeChildRecord(writer.u64(command.attempt).u32(command.loads), command.child);
      return writer.u64(command.keys).u64(command.bytes);
    case 'open':
      return writer.u64(command.attempt).u32(command.loads).u64(command.revisionBase);
    case 'release':
    case 'finish':
      return writer.u32(command.child);
    case 'drop':
      return writer.list(command.keys, (key) => writer.key(key));
    case 'recover':
      writeHashRange(writer, command.range).flag(command.opens);
      writer.list(command.children, (child) => writeChildRecord(writer, child));
      return command.abandoned ? writer.list(command.abandoned, (one) => writeAbandonment(writer, one)) : writer;
    case 'abandon':
      return writeAbandonment(writeHashRange(writer, command.range), command);
  }
}

function readStep(reader: ByteReader): SplitStep {
  const step = steps[reader.u8()];
  if (step === undefined) throw new CommandFormatError('unknown split step');
  switch (step) {
    case 'begin':
      return { step, range: readHashRange(reader) };
    case 'reset':
      return { step, attempt: reader.u64(), range: readHashRange(reader) };
    case 'load':
      return { step, attempt: reader.u64(), loads: reader.u32(), rows: reader.list(() => readRow(reader)) };
    case 'narrow':
      return {
        step,
        attempt: reader.u64(),
        loads: reader.u32(),
        child: readChildRecord(reader),
        keys: reader.u64(),
        bytes: reader.u64(),
      };
    case 'open':
      return { step, attempt: reader.u64(), loads: reader.u32(), revisionBase: reader.u64() };
    case 'release':
    case 'finish':
      return { step, child: reader.u32() };
    case 'drop':
      return { step, keys: reader.list(() => reader.bytes(reader.u16())) };
    case 'recover':
      return {
        step,
        range: readHashRange(reader),
        opens: reader.flag(),
        children: reader.list(() => readChildRecord(reader)),
        ...(!reader.isAtEnd() && { abandoned: reader.list(() => readAbandonment(reader)) }),
      };
    case 'abandon':
      return { step, range: readHashRange(reader), ...readAbandonment(reader) };
  }
}
