/** Deletes a key. Encoding: an operation head without a TTL. */
import { CommandFormatError } from '../byte-reader.ts';
import { conditionFailed, conditionsHold } from '../conditions.ts';
import { headBytes, readHead, writeHead } from '../operation-head.ts';
import type { Conditions } from '../types.ts';
import { onOwnKey, ownKey, type OperationSpec } from './spec.ts';

export interface DeleteOperation {
  readonly type: 'delete';
  readonly key: Uint8Array;
  readonly conditions: Conditions;
}

export const remove: OperationSpec<DeleteOperation> = {
  code: 2,
  bytes: headBytes,
  write: writeHead,
  read(reader) {
    const { key, ttlMs, conditions } = readHead(reader);
    if (ttlMs !== 0) throw new CommandFormatError('a delete with a time to live');
    reader.end('a delete');
    return { type: 'delete', key, conditions };
  },
  keys: ownKey,
  grows: () => false,
  implies: onOwnKey('delete'),
  apply(entry, { key, conditions }) {
    const current = entry.header(key);
    if (!conditionsHold(conditions, current)) return conditionFailed(current);
    if (current === undefined) return { type: 'not_found' };
    entry.delete(key);
    return { type: 'deleted', revision: entry.revision };
  },
};
