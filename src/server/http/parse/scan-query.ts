/** Parses the query of a scan: its range, order, limit and cursor. */
import type { IncomingHttpHeaders } from 'node:http';
import { prefixEnd } from '../../../base/bytes.ts';
import type { Config } from '../../../config/config.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import { parseQuery, parseSwitch, parseTimeout } from './key-options.ts';
import type { Page } from '../../service/scan/delivery.ts';
import type { ScanQuery } from '../../service/scan/merge.ts';
import { checkScanLimit } from '../../service/limits.ts';
import { formatPageCursor, formatScanCursor, resumeScan, startAfter } from '../../service/scan/cursor.ts';

export interface ScanCall {
  readonly type: 'scan';
  /** The part of the range after the cursor. */
  readonly query: ScanQuery;
  readonly limit: number | undefined;
  readonly timeoutMs: number;
  readonly marked: boolean;
  readonly snapshot: boolean;
  readonly cursorAfter: (key: Uint8Array) => string;
  /** Undefined after the last page. */
  readonly cursorAfterPage: (page: Page) => string | undefined;
}

type Limits = Config['limits'];

/** The parameters of `parseBounds`. */
export const boundParameters = ['prefix', 'prefixBase64', 'start', 'startBase64', 'end', 'endBase64'];

const known = [
  ...boundParameters,
  'after',
  'afterBase64',
  'delimiter',
  'delimiterBase64',
  'limit',
  'cursor',
  'keys_only',
  'metadata',
  'reverse',
  'consistency',
  'mark',
  'route',
];

export function parseScan(
  { headers, query }: { readonly headers: IncomingHttpHeaders; readonly query: string },
  limits: Limits,
): ScanCall | Failure {
  const parameters = parseQuery(query);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A scan accepts ${known.join(', ')}.`;
    return failure('invalid_request', detail);
  }
  const consistency = values.get('consistency') ?? 'linearizable';
  if (consistency !== 'linearizable' && consistency !== 'snapshot') {
    return failure('invalid_request', 'Scans support only consistency=linearizable and consistency=snapshot.');
  }
  const marked = parseSwitch(values, 'mark');
  if (typeof marked !== 'boolean') return marked;
  const timeoutMs = parseTimeout(headers, limits);
  if (typeof timeoutMs !== 'number') return timeoutMs;
  const bounds = parseBounds(values, limits.keyBytesMax);
  if (bounds.type === 'failure') return bounds;
  const reverse = parseSwitch(values, 'reverse');
  if (typeof reverse !== 'boolean') return reverse;
  const keysOnly = parseSwitch(values, 'keys_only');
  if (typeof keysOnly !== 'boolean') return keysOnly;
  const metadata = parseSwitch(values, 'metadata');
  if (typeof metadata !== 'boolean') return metadata;
  const limit = parseLimit(values.get('limit'), limits.scanKeysMax);
  if (typeof limit === 'object') return limit;
  const delimiter = parseBytes(values, 'delimiter', limits.keyBytesMax);
  if (delimiter !== undefined && !Buffer.isBuffer(delimiter)) return delimiter;
  const after = parseBytes(values, 'after', limits.keyBytesMax);
  if (after !== undefined && !Buffer.isBuffer(after)) return after;

  const { from, to, prefixBytes } = bounds;
  // As in S3, an empty delimiter is none.
  const folding = delimiter === undefined || delimiter.length === 0 ? undefined : { delimiter, prefixBytes };
  const whole: ScanQuery = { from, to, reverse, keysOnly, folding, metadata };
  const cursor = values.get('cursor');
  const rest = cursor === undefined ? whole : resumeScan(whole, cursor);
  if ('type' in rest) return refusalFailure(rest);
  return {
    type: 'scan',
    query: after === undefined || after.length === 0 ? rest : startAfter(rest, after),
    limit,
    timeoutMs,
    marked,
    snapshot: consistency === 'snapshot',
    cursorAfter: (key) => formatScanCursor(whole, key),
    cursorAfterPage: (page) => formatPageCursor(whole, page),
  };
}

interface Bounds {
  readonly type: 'bounds';
  readonly from: Buffer;
  readonly to: Buffer | undefined;
  readonly prefixBytes: number;
}

/** The intersection of the prefix with the range from `start` to `end`. */
export function parseBounds(values: ReadonlyMap<string, string>, keyBytesMax: number): Bounds | Failure {
  const [prefix, start, end] = ['prefix', 'start', 'end'].map((name) => parseBytes(values, name, keyBytesMax));
  for (const one of [prefix, start, end]) if (one !== undefined && !Buffer.isBuffer(one)) return one;
  const [low, high] = [prefix, end] as (Buffer | undefined)[];
  const froms = [low, start as Buffer | undefined].filter((one) => one !== undefined);
  const tos = [low === undefined ? undefined : prefixEnd(low), high].filter((one) => one !== undefined);
  const from = froms.toSorted(byBytes).at(-1) ?? Buffer.alloc(0);
  return { type: 'bounds', from, to: tos.toSorted(byBytes)[0], prefixBytes: low?.length ?? 0 };
}

function byBytes(one: Buffer, other: Buffer): number {
  return Buffer.compare(one, other);
}

export function parseBytes(
  values: ReadonlyMap<string, string>,
  name: string,
  keyBytesMax: number,
): Buffer | Failure | undefined {
  const [text, base64] = [values.get(name), values.get(`${name}Base64`)];
  if (text !== undefined && base64 !== undefined) {
    return failure('invalid_request', `Pass either ${name} or ${name}Base64, not both.`);
  }
  if (text === undefined && base64 === undefined) return undefined;
  const bytes = text === undefined ? Buffer.from(base64 ?? '', 'base64') : Buffer.from(text);
  if (base64 !== undefined && bytes.toString('base64') !== base64) {
    return failure('invalid_request', `${name}Base64 must be standard base64 with padding (RFC 4648, section 4).`);
  }
  if (bytes.length <= keyBytesMax) return bytes;
  return failure('invalid_key', `${name} has ${bytes.length} bytes; at most ${keyBytesMax} are allowed.`);
}

function parseLimit(text: string | undefined, scanKeysMax: number): number | undefined | Failure {
  if (text === undefined) return undefined;
  const limit = /^[0-9]{1,9}$/.test(text) ? Number(text) : 0;
  const refusal = checkScanLimit(limit, scanKeysMax);
  return refusal === undefined ? limit : refusalFailure(refusal);
}
