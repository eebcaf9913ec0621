/**
 * Independent operations in one log entry, each with its own result and optionally its own idempotency record.
 * Encoding: compound head, then to the end: idempotency block (a single 0 for none) | u32 length | operation.
 */
import { dedupBytes, readDedup, runOnce, writeDedup } from '../idempotency.ts';
import type { Dedup } from '../types.ts';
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

export interface BatchCommand {
  readonly type: 'batch';
  readonly items: readonly BatchItem[];
}

export interface BatchItem {
  readonly operation: Operation;
  readonly dedup: Dedup | undefined;
}

export const batchCode = 16;

export function batchOf(nested: NestedOperations<Operation>): CommandSpec<BatchCommand> {
  return {
    code: batchCode,
    bytes: ({ items }) =>
      items.reduce(
        (bytes, { operation, dedup }) =>
          bytes + (dedup === undefined ? 1 : dedupBytes(dedup)) + 4 + nested.bytes(operation),
        compoundHeadBytes,
      ),
    write(body, from, { items }) {
      let at = writeCompoundHead(body, from);
      for (const { operation, dedup } of items) {
        if (dedup === undefined) body[at++] = 0;
        else at = writeDedup(body, at, dedup);
        at = writeSized(nested, body, at, operation);
      }
      return at;
    },
    read(reader) {
      readCompoundHead(reader);
      const items: BatchItem[] = [];
      while (!reader.isAtEnd()) {
        const dedup = readDedup(reader);
        items.push({ dedup, operation: readSized(nested, reader) });
      }
      return { type: 'batch', items };
    },
    keys: ({ items }) => items.map(({ operation }) => operation.key),
    // The idempotency record of a get holds the whole value.
    grows: ({ items }) =>
      items.some(
        ({ operation, dedup }) => nested.grows(operation) || (operation.type === 'get' && dedup !== undefined),
      ),
    implies: ({ items }) =>
      impliedByAll(
        nested,
        items.map(({ operation }) => operation),
      ),
    apply: (entry, { items }) => ({
      type: 'batch',
      results: items.map(({ operation, dedup }) =>
        dedup === undefined
          ? nested.apply(entry, operation)
          : runOnce(entry, dedup, () => nested.apply(entry, operation)).result,
      ),
    }),
  };
}
