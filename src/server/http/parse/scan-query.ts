/** Parses the query of a scan: its range, order, limit and cursor. */
import { prefixEnd } from '../../../base/bytes.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import { bytes, flag, parameter, text, type Query } from './query.ts';
import type { DeliveredPage } from '../../service/scan/page.ts';
import type { ScanQuery } from '../../service/scan/merge.ts';
import { checkScanLimit } from '../../service/limits.ts';
import { formatPageCursor, formatScanCursor, resumeScan, startAfter } from '../../service/scan/cursor.ts';

export interface ScanCall {
  /** The part of the range after the cursor. */
  readonly query: ScanQuery;
  readonly limit: number | undefined;
  readonly marked: boolean;
  readonly snapshot: boolean;
  readonly cursorAfter: (key: Uint8Array) => string;
  /** Undefined after the last page. */
  readonly cursorAfterPage: (page: DeliveredPage) => string | undefined;
}

/** The parameters of `boundsOf`. */
export const boundParameters = { prefix: bytes, start: bytes, end: bytes };

export const scanParameters = {
  ...boundParameters,
  after: bytes,
  delimiter: bytes,
  limit: parameter((sent, { scanKeysMax }) => parseLimit(sent, scanKeysMax)),
  cursor: text,
  keys_only: flag,
  metadata: flag,
  reverse: flag,
  consistency: parameter(parseConsistency),
  mark: flag,
  route: text,
};

export function parseScan(query: Query<typeof scanParameters>): ScanCall | Failure {
  const { after, delimiter, limit, cursor, keys_only: keysOnly, metadata, reverse } = query;
  const { from, to } = boundsOf(query);
  const prefixBytes = query.prefix?.length ?? 0;
  // As in S3, an empty delimiter is none.
  const folding = delimiter === undefined || delimiter.length === 0 ? undefined : { delimiter, prefixBytes };
  const whole: ScanQuery = { from, to, reverse, keysOnly, folding, metadata };
  const rest = cursor === undefined ? whole : resumeScan(whole, cursor);
  if ('type' in rest) return refusalFailure(rest);
  return {
    query: after === undefined || after.length === 0 ? rest : startAfter(rest, after),
    limit,
    marked: query.mark,
    snapshot: query.consistency === 'snapshot',
    cursorAfter: (key) => formatScanCursor(whole, key),
    cursorAfterPage: (page) => formatPageCursor(whole, page),
  };
}

/** The intersection of the prefix with the range from `start` to `end`. */
export function boundsOf({ prefix, start, end }: Query<typeof boundParameters>): Pick<ScanQuery, 'from' | 'to'> {
  const froms = [prefix, start].filter((one) => one !== undefined);
  const tos = [prefix && prefixEnd(prefix), end].filter((one) => one !== undefined);
  return { from: froms.toSorted(byBytes).at(-1) ?? Buffer.alloc(0), to: tos.toSorted(byBytes)[0] };
}

function byBytes(one: Buffer, other: Buffer): number {
  return Buffer.compare(one, other);
}

function parseConsistency(sent = 'linearizable'): 'linearizable' | 'snapshot' | Failure {
  if (sent === 'linearizable' || sent === 'snapshot') return sent;
  return failure('invalid_request', 'Scans support only consistency=linearizable and consistency=snapshot.');
}

function parseLimit(sent: string | undefined, scanKeysMax: number): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const limit = /^[0-9]{1,9}$/.test(sent) ? Number(sent) : 0;
  const refusal = checkScanLimit(limit, scanKeysMax);
  return refusal === undefined ? limit : refusalFailure(refusal);
}
