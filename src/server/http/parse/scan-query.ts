/** Parses the query of a scan: its range, order, limit and cursor. */
import { prefixEnd } from '../../../base/bytes.ts';
import type { IncomingHttpHeaders } from 'node:http';
import type { ReadMoment } from '../../service/kv-service.ts';
import type { AtInstant } from '../../service/scan/at-instant.ts';
import { failure, isFailure, refusalFailure, type Failure } from '../failure.ts';
import { bytes, flag, parameter, text, type Query } from './query.ts';
import type { DeliveredPage } from '../../service/scan/page.ts';
import type { ScanQuery } from '../../service/scan/merge.ts';
import { checkScanLimit } from '../../service/limits.ts';
import { formatPageCursor, formatScanCursor, resumeScan, startAfter } from '../../service/scan/cursor.ts';

export interface ScanCall extends ReadMoment, AtInstant {
  /** The part of the range after the cursor. */
  readonly query: ScanQuery;
  readonly limit: number | undefined;
  readonly marked: boolean;
  readonly cursorAfter: (key: Uint8Array) => string;
  /** Undefined after the last page. */
  readonly cursorAfterPage: (page: DeliveredPage) => string | undefined;
}

/** The parameters of `boundsOf`. */
export const boundParameters = { prefix: bytes, start: bytes, end: bytes };

/** The parameters of `momentOf`. */
export const momentParameters = { consistency: parameter(parseConsistency), snapshot: text };

export const scanParameters = {
  ...boundParameters,
  after: bytes,
  delimiter: bytes,
  limit: parameter((sent, { scanKeysMax }) => parseLimit(sent, scanKeysMax)),
  cursor: text,
  keys_only: flag,
  metadata: flag,
  reverse: flag,
  ...momentParameters,
  mark: flag,
  route: text,
};

export function parseScan(query: Query<typeof scanParameters>, headers: IncomingHttpHeaders): ScanCall | Failure {
  const moment = momentOf(query, headers);
  if (isFailure(moment)) return moment;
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
    ...moment,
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

/** The client library says in a header how it pages, because a node of 0.9 would refuse an unknown parameter. */
export function momentOf(
  query: Query<typeof momentParameters>,
  { 'flotilla-scan': paging }: IncomingHttpHeaders,
): (ReadMoment & AtInstant) | Failure {
  const { snapshot } = query;
  const consistency = query.consistency ?? (paging === 'latest' ? paging : undefined);
  const hold = paging === 'hold' ? 'always' : paging === 'hold-if-short' ? 'if_short' : undefined;
  if (paging !== undefined && paging !== 'latest' && hold === undefined) {
    return failure('invalid_request', 'Flotilla-Scan must be hold, hold-if-short or latest.');
  }
  if (consistency === 'latest' && snapshot !== undefined) {
    return failure('invalid_request', 'Pass either a snapshot or consistency=latest, not both.');
  }
  return { consistency, snapshot, hold };
}

function parseConsistency(sent = 'linearizable'): ReadMoment['consistency'] | Failure {
  if (sent === 'linearizable') return undefined;
  if (sent === 'latest' || sent === 'snapshot') return sent;
  return failure('invalid_request', 'The consistency of a scan or count must be linearizable, snapshot or latest.');
}

function parseLimit(sent: string | undefined, scanKeysMax: number): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const limit = /^[0-9]{1,9}$/.test(sent) ? Number(sent) : 0;
  const refusal = checkScanLimit(limit, scanKeysMax);
  return refusal === undefined ? limit : refusalFailure(refusal);
}
