/** Reads a key within a batch or a transaction. Encoding: an operation head without a TTL or conditions. */
import { CommandFormatError } from '../byte-reader.ts';
import { headBytes, readHead, writeHead } from '../operation-head.ts';
import { unconditional } from '../types.ts';
import { onOwnKey, ownKey, type OperationSpec } from './spec.ts';

export interface GetOperation {
  readonly type: 'get';
  readonly key: Uint8Array;
}

export const get: OperationSpec<GetOperation> = {
  code: 3,
  bytes: headBytes,
  write: writeHead,
  read(reader) {
    const { key, ttlMs, conditions } = readHead(reader);
    if (ttlMs !== 0 || conditions !== unconditional) throw new CommandFormatError('a get with conditions');
    reader.end('a get');
    return { type: 'get', key };
  },
  keys: ownKey,
  grows: () => false,
  implies: onOwnKey('none'),
  apply(entry, { key }) {
    const record = entry.record(key);
    return record === undefined ? { type: 'not_found' } : { type: 'value', record };
  },
};
