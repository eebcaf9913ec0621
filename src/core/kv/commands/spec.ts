/** The interface of a command module. `table.ts` lists the modules. */
import type { ByteReader } from '../byte-reader.ts';
import type { EntryEffects } from '../entry-effects.ts';
import type { CommandResult, OperationResult } from '../types.ts';

export interface CommandSpec<Command, Result = CommandResult> {
  /** The first byte of the encoding. Part of the storage format: never changed or reused. */
  readonly code: number;
  bytes(command: Command): number;
  /** Writes the encoding at `at`, except for the code in its first byte, and returns its end. */
  write(body: Buffer, at: number, command: Command): number;
  /** Reads from after the code to the end of `reader`. Keys and values are views. Throws a CommandFormatError. */
  read(reader: ByteReader): Command;
  /** Every key that the command names, including duplicates. */
  keys(command: Command): readonly Uint8Array[];
  /** Whether the command may need more disk space. A nearly full disk rejects it. */
  grows(command: Command): boolean;
  /** Must be deterministic, and must never change once released: replicas of all versions apply the same log. */
  apply(entry: EntryEffects, command: Command): Result;
  /**
   * The command's changes to each key, in order, assuming that it succeeds. Only deviations from this are stored for
   * watchers (`changes.ts`), so it must never change either.
   */
  implies(command: Command): readonly ImpliedChange[];
}

/** A command on one key, which can also be part of a batch or a transaction. */
export type OperationSpec<Operation> = CommandSpec<Operation, OperationResult>;

/** How batches and transactions handle the operations in them. `write` and `read` include the code. */
export type NestedOperations<Operation> = Omit<OperationSpec<Operation>, 'code'>;

export interface ImpliedChange {
  /** `none`: the key is accessed, and the entry alone shows no change to it. */
  readonly type: 'put' | 'delete' | 'expire' | 'none';
  readonly key: Uint8Array;
  /** For a put, its position among all operations of the command. Otherwise 0. */
  readonly operation: number;
}

export function ownKey({ key }: { readonly key: Uint8Array }): readonly Uint8Array[] {
  return [key];
}

/** The `implies` of an operation. */
export function onOwnKey(type: ImpliedChange['type']): (operation: { key: Uint8Array }) => readonly ImpliedChange[] {
  return ({ key }) => [{ type, key, operation: 0 }];
}
