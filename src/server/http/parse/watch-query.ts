/** Parses the query of a watch: its keys and its starting point. */
import type { IncomingHttpHeaders } from 'node:http';
import { isListingCursor } from '../../../api/watch-cursor.ts';
import { parseCursor, type WatchCursor, type WatchTarget } from '../../service/watch/cursor.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { bytes, flag, text, type Query } from './query.ts';

export interface WatchQuery {
  readonly target: WatchTarget;
  /** If undefined, the watch starts now. */
  readonly from: WatchCursor | undefined;
  readonly initial: boolean;
  readonly transactions: boolean;
}

export const watchParameters = {
  key: bytes,
  prefix: bytes,
  from: text,
  initial: flag,
  transactions: flag,
  route: text,
};

export function parseWatch(
  query: Query<typeof watchParameters>,
  headers: IncomingHttpHeaders,
  keyBytesMax: number,
): WatchQuery | Failure {
  const { initial } = query;
  const transactions = query.transactions || headers['flotilla-transactions'] === 'true';
  const target = parseTarget(query);
  if (isFailure(target)) return target;
  // A reconnecting browser repeats its original URL and sends its latest cursor in the header, so the header wins.
  const cursor = lastEventId(headers) || (query.from ?? '');
  if (cursor === '') return { target, from: undefined, initial, transactions };
  const from = parseCursor(target, cursor);
  if (from === 'of_another') {
    return failure('invalid_request', 'The cursor belongs to another watch: send it with the same key or prefix.');
  }
  // A listing continues at its last key plus one byte.
  if (from === 'malformed' || (from.unlistedSuffix?.length ?? 0) > keyBytesMax + 1 - target.bytes.length) {
    return failure('invalid_request', 'Invalid cursor. Pass a watch cursor unchanged, or omit it to start now.');
  }
  // The header is exempt, because a browser that reconnects after `synced` still has `initial` in its address.
  if (initial && !isListingCursor(cursor) && lastEventId(headers) === '') {
    const detail =
      'This cursor resumes changes only, so it cannot be combined with initial. ' +
      'Omit from to list the current entries, or omit initial to resume.';
    return failure('invalid_request', detail);
  }
  return { target, from, initial, transactions };
}

function parseTarget({ key, prefix }: Query<typeof watchParameters>): WatchTarget | Failure {
  if (key !== undefined && prefix !== undefined) {
    return failure('invalid_request', 'Either key or prefix is allowed, not both. Omit both to watch all keys.');
  }
  if (key?.length === 0) return failure('invalid_key', 'The key is empty. Pass a key of at least one byte.');
  return key === undefined ? { type: 'prefix', bytes: prefix ?? Buffer.alloc(0) } : { type: 'key', bytes: key };
}

/** Returns '' if the header is absent. Some clients send it empty, which means the same. */
function lastEventId(headers: IncomingHttpHeaders): string {
  const value = headers['last-event-id'];
  return typeof value === 'string' ? value : '';
}
