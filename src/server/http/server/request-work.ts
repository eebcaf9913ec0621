/** Estimates the work of a request from its first line and its headers, in the units of the scheduler. */
import { costOfKeys } from '../../../cluster/scheduler/range-queue.ts';
import { valueBytesPerCost, type RequestWork } from '../../../cluster/scheduler/request-queue.ts';
import type { LimitsConfig } from '../../../config/config.ts';
import { originForm } from '../parse/target.ts';
import type { RequestHead } from './carrier.ts';

const singleKey: RequestWork = { cost: 1, readsRanges: false };
/** A count, a prefix delete or a stream, whose size is unknown, or a listing of leases or locks. */
const wholeRange: RequestWork = { cost: costOfKeys(1000), readsRanges: true };
const revoke: RequestWork = { cost: 32, readsRanges: true };
/** The start of a watch, a status, and anything else that involves every partition or node. */
const fanOut: RequestWork = { cost: 32, readsRanges: false };

const jsonBytesPerCost = 256;
/** Stands in for the length of a chunked body. */
const undeclaredBytes = 16 * 1024;

const rangePath = /^\/v1\/(?:kv|count|locks|leases)\/?(?:\?|$)/;
const fanOutPath = /^\/v1\/(?:watch|cluster|backup|restore|auth)/;
const listingWatch = /^\/v1\/watch\?(?:.*&)?initial=/;
const limitParameter = /[?&]limit=(\d{1,9})(?:&|$)/;

export function workOf(request: RequestHead, limits: Pick<LimitsConfig, 'scanKeysDefault'>): RequestWork {
  const { method, headers } = request;
  const url = originForm(request.url ?? '');
  const bytes = headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : undeclaredBytes;
  if (url.startsWith('/v1/kv/') || url.startsWith('/v1/kv64/')) {
    return bytes < valueBytesPerCost ? singleKey : withBody(bytes, false);
  }
  if (method === 'DELETE' && url.startsWith('/v1/leases/')) return revoke;
  if (fanOutPath.test(url)) return listingWatch.test(url) ? wholeRange : fanOut;
  if (method === 'POST' || !rangePath.test(url)) return withBody(bytes, true);
  if (method === 'DELETE' || !url.startsWith('/v1/kv') || headers.accept?.includes('ndjson') === true)
    return wholeRange;
  return { cost: costOfKeys(Number(limitParameter.exec(url)?.[1] ?? limits.scanKeysDefault)), readsRanges: true };
}

/** `isJson`: the body is parsed, and not just stored. */
export function costOfBody(bytes: number, isJson: boolean): number {
  return Math.floor(bytes / (isJson ? jsonBytesPerCost : valueBytesPerCost));
}

function withBody(bytes: number, isJson: boolean): RequestWork {
  return { cost: 2 + costOfBody(bytes, isJson), readsRanges: false };
}
