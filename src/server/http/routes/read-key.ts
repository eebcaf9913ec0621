/** GET and HEAD of one key. */
import { formatETag } from '../../../api/etag.ts';
import { asBuffer } from '../../../base/bytes.ts';
import type { Origin } from '../../../cluster/replica/outcomes.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { conditionsHold } from '../../../core/kv/conditions.ts';
import type { ValueRecord } from '../../../core/kv/types.ts';
import { octetStream } from '../parse/content-type.ts';
import {
  callerOf,
  originHeaders,
  refuse,
  refuseAbsent,
  refuseCondition,
  expiryTime,
  type KeyCall,
} from './key-call.ts';
import { freeBytesPerRequest, RequestMemory } from '../../service/memory-budget.ts';
import type { KeyOutcome } from '../../service/kv-service.ts';
import { refusalFailure } from '../failure.ts';
import { releaseWhenSent } from '../response-memory.ts';

type ReadOutcome = Extract<KvOutcome, { type: 'value' | 'stale_value' }>;

export function readKey(call: KeyCall): void {
  const { context, key, options } = call;
  context.kv.get(key, options.consistency, options, callerOf(call, { key }, respondToRead));
}

/** `sendValue` sends the value once the conditions have passed. It receives all headers that describe the value. */
export function respondToRead(call: KeyCall, outcome: KeyOutcome, sendValue = sendBytes): void {
  const { exchange, options } = call;
  if (outcome.type !== 'value' && outcome.type !== 'stale_value') return refuse(call, outcome);
  const { record } = outcome;
  const origin = originOf(call, outcome);
  const consistency = consistencyHeaders(outcome);
  const { match, noneMatch } = options.conditions;
  if (!conditionsHold({ match, noneMatch: undefined }, record)) {
    return refuseCondition(call, origin, { current: record, headers: consistency });
  }
  if (record === undefined) return refuseAbsent(call, origin, consistency);
  const headers = [...valueHeaders(call, outcome, record), ...consistency];
  if (!conditionsHold({ match: undefined, noneMatch }, record)) return exchange.notModified(headers);
  sendValue(call, record, headers);
}

function sendBytes({ context, exchange }: KeyCall, record: ValueRecord, headers: string[]): void {
  const contentType = record.contentType === '' ? octetStream : record.contentType;
  headers.push('Content-Type', contentType, 'X-Content-Type-Options', 'nosniff', 'Content-Security-Policy', 'sandbox');
  const value = asBuffer(record.value);
  if (value.length <= freeBytesPerRequest || exchange.request.method === 'HEAD') {
    return exchange.respond(200, headers, value);
  }
  const memory = new RequestMemory(context.kv.memory);
  if (!memory.maybeReserve(value.length)) return exchange.problem(refusalFailure(memory.refusal));
  try {
    exchange.respond(200, headers, value);
  } finally {
    releaseWhenSent(memory, exchange);
  }
}

/** A stale read names this node as its origin, so that the response has no `Flotilla-Leader` header. */
function originOf({ context }: KeyCall, { type, origin }: ReadOutcome): Origin {
  return type === 'value' ? origin : { ...origin, nodeId: context.admin.nodeId };
}

function consistencyHeaders(outcome: ReadOutcome): string[] {
  if (outcome.type === 'value') return ['Flotilla-Consistency', 'linearizable'];
  return ['Flotilla-Consistency', 'stale', 'Flotilla-Staleness-Ms', String(outcome.stalenessMs)];
}

/** The headers that a 200 and a 304 share. `no-store`, because a cache could not tell how stale its copy is. */
function valueHeaders(call: KeyCall, outcome: ReadOutcome, record: ValueRecord): string[] {
  const { generation, revision, expiresAt } = record;
  const headers = originHeaders(call, originOf(call, outcome));
  headers.push('ETag', formatETag(generation, revision), 'Flotilla-Revision', String(revision));
  headers.push('Cache-Control', 'no-store');
  if (expiresAt !== 0) headers.push('Flotilla-Expires-At', expiryTime(call, expiresAt, outcome.logTime));
  return headers;
}
