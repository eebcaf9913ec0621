/** Parses the query of a watch: its keys and its starting point. */
import type { IncomingHttpHeaders } from 'node:http';
import { parseCursor, type WatchCursor, type WatchTarget } from '../../service/watch/cursor.ts';
import type { Config } from '../../../config/config.ts';
import { failure, type Failure } from '../failure.ts';
import { parseQuery, parseSwitch, parseTimeout } from './key-options.ts';
import { parseBytes } from './scan-query.ts';

export interface WatchQuery {
  readonly type: 'watch';
  readonly target: WatchTarget;
  /** If undefined, the watch starts now. */
  readonly from: WatchCursor | undefined;
  readonly initial: boolean;
  /** The time within which the watch must start. */
  readonly timeoutMs: number;
}

const known = ['prefix', 'prefixBase64', 'key', 'keyBase64', 'from', 'initial', 'route'];

export function parseWatch(
  { headers, query }: { readonly headers: IncomingHttpHeaders; readonly query: string },
  limits: Config['limits'],
): WatchQuery | Failure {
  const parameters = parseQuery(query);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A watch accepts ${known.join(', ')}.`;
    return failure('invalid_request', detail);
  }
  const timeoutMs = parseTimeout(headers, limits);
  if (typeof timeoutMs !== 'number') return timeoutMs;
  const target = parseTarget(values, limits.keyBytesMax);
  if (target.type === 'failure') return target;
  const initial = parseSwitch(values, 'initial');
  if (typeof initial !== 'boolean') return initial;
  // A reconnecting browser repeats its original URL and sends its latest cursor in the header, so the header wins.
  const cursor = lastEventId(headers) || (values.get('from') ?? '');
  if (cursor === '') return { type: 'watch', target, from: undefined, initial, timeoutMs };
  const from = parseCursor(target, cursor);
  if (from === 'of_another') {
    return failure('invalid_request', 'The cursor belongs to another watch: send it with the same key or prefix.');
  }
  // A listing continues at its last key plus one byte.
  if (from === 'malformed' || (from.unlistedSuffix?.length ?? 0) > limits.keyBytesMax + 1 - target.bytes.length) {
    return failure('invalid_request', 'Invalid cursor. Pass a watch cursor unchanged, or omit it to start now.');
  }
  // The header is exempt, because a browser that reconnects after `synced` still has `initial` in its address.
  if (initial && from.unlistedSuffix === undefined && lastEventId(headers) === '') {
    const detail =
      'This cursor resumes changes only, so it cannot be combined with initial. ' +
      'Omit from to list the current entries, or omit initial to resume.';
    return failure('invalid_request', detail);
  }
  return { type: 'watch', target, from, initial, timeoutMs };
}

function parseTarget(values: ReadonlyMap<string, string>, keyBytesMax: number): WatchTarget | Failure {
  const [key, prefix] = ['key', 'prefix'].map((name) => parseBytes(values, name, keyBytesMax));
  if (key !== undefined && !Buffer.isBuffer(key)) return key;
  if (prefix !== undefined && !Buffer.isBuffer(prefix)) return prefix;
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
