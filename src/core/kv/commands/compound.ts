/** Shared by the commands that cover several keys. Their encodings begin with the code and a flags byte of 0. */
import { writeU32 } from '../../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import type { ImpliedChange, NestedOperations } from './spec.ts';

export const compoundHeadBytes = 2;

export function writeCompoundHead(body: Buffer, at: number): number {
  body[at + 1] = 0;
  return at + compoundHeadBytes;
}

export function readCompoundHead(reader: ByteReader): void {
  if (reader.u8() !== 0) throw new CommandFormatError('unknown operation flags');
}

/** Writes `u32 length | operation` and returns its end. */
export function writeSized<Operation>(
  nested: NestedOperations<Operation>,
  body: Buffer,
  at: number,
  operation: Operation,
): number {
  const end = nested.write(body, at + 4, operation);
  writeU32(body, end - at - 4, at);
  return end;
}

export function readSized<Operation>(nested: NestedOperations<Operation>, reader: ByteReader): Operation {
  return nested.read(reader.part(reader.u32()));
}

export function impliedByAll<Operation>(
  nested: NestedOperations<Operation>,
  operations: readonly Operation[],
): ImpliedChange[] {
  return operations.flatMap((operation, position) =>
    nested.implies(operation).map((change) => (change.type === 'put' ? { ...change, operation: position } : change)),
  );
}
