/** Every command of the state machine. A new command is one module in this folder and one row here. */
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import { batchOf } from './batch.ts';
import { remove } from './delete.ts';
import { get } from './get.ts';
import { increment } from './increment.ts';
import { lease } from './lease.ts';
import type { Operation } from './operation.ts';
import { put } from './put.ts';
import { restore } from './restore.ts';
import type { CommandSpec, NestedOperations } from './spec.ts';
import { split } from './split.ts';
import { sweep } from './sweep.ts';
import { touch } from './touch.ts';
import { transactionOf } from './transaction.ts';
import { twoPhaseOf } from './two-phase.ts';

/** One row for each member of `Operation`. */
const operations = {
  put,
  delete: remove,
  get,
  increment,
  touch,
} satisfies Record<Operation['type'], unknown>;

export const anyOperation: NestedOperations<Operation> = dispatch(operations);

const transaction = transactionOf(anyOperation);

/** The commands that a log entry can hold. */
const commands = {
  put,
  delete: remove,
  restore,
  batch: batchOf(anyOperation),
  transaction,
  two_phase: twoPhaseOf(transaction),
  sweep,
  lease,
  split,
};

export const anyCommand: Omit<CommandSpec<Command>, 'code'> = dispatch(commands);

export type Command = ReturnType<(typeof commands)[keyof typeof commands]['read']>;

/** Selects a row by the command's `type`, or by its code when reading. */
function dispatch<Member extends { readonly type: string }, Result>(table: {
  readonly [Type in Member['type']]: CommandSpec<Extract<Member, { type: Type }>, Result>;
}): Omit<CommandSpec<Member, Result>, 'code'> {
  const rows = Object.entries<CommandSpec<Member, Result>>(table);
  const byType = new Map(rows);
  const byCode = new Map(rows.map(([, spec]) => [spec.code, spec]));
  if (byCode.size !== rows.length) throw new Error('two commands share a code');
  const specOf = ({ type }: Member) => byType.get(type) as CommandSpec<Member, Result>;
  return {
    bytes: (member) => specOf(member).bytes(member),
    write(body, at, member) {
      const spec = specOf(member);
      body[at] = spec.code;
      return spec.write(body, at, member);
    },
    read(reader: ByteReader) {
      const code = reader.u8();
      const spec = byCode.get(code);
      if (spec === undefined) throw new CommandFormatError(`unknown operation ${code}`);
      return spec.read(reader);
    },
    keys: (member) => specOf(member).keys(member),
    grows: (member) => specOf(member).grows(member),
    apply: (entry, member) => specOf(member).apply(entry, member),
    implies: (member) => specOf(member).implies(member),
  };
}
