/** PUT and DELETE of one key. */
import { formatETag } from '../../api/etag.ts';
import type { KvOutcome, KvRequest } from '../../cluster/routing/requests.ts';
import { encodeCommand } from '../../kv/command.ts';
import type { DeleteOperation } from '../../kv/commands/delete.ts';
import type { PutOperation } from '../../kv/commands/put.ts';
import { checkDeclaredBody, readBody, type BodyResult } from '../parse/body.ts';
import { storedContentType } from '../parse/content-type.ts';
import { dedupOf } from '../../service/idempotency.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure } from '../failure.ts';
import {
  execute,
  failed,
  originHeaders,
  perform,
  refuse,
  refuseAbsent,
  refuseCondition,
  timeOfDay,
  type KeyCall,
} from './key-call.ts';
import { keyInJson } from '../parse/key.ts';
import { freeBytesPerRequest, memoryBudgetOf, RequestMemory } from '../../service/memory-budget.ts';

type WriteOutcome = Extract<KvOutcome, { type: 'done' }>;

/** Answers the exchange, now or later. */
export function putKey(call: KeyCall): void {
  const { exchange, context, key } = call;
  const { limits } = context.config;
  const contentType = storedContentType(exchange.request.headers['content-type'], limits.contentTypeBytesMax);
  if (typeof contentType !== 'string') return exchange.problem(contentType);
  const encoding = exchange.request.headers['content-encoding'];
  if (encoding !== undefined && encoding.toLowerCase() !== 'identity') {
    const detail = 'Content-Encoding is not supported. Omit it, or name the encoding in Content-Type.';
    return exchange.problem(failure('unsupported_media_type', detail));
  }
  // Before its body is read: what is refused by the thousand has to cost little.
  const refusal = context.node.refusal(key);
  if (refusal !== undefined) {
    // Who could never be served is told that instead: to ask again later is of no use.
    const never = checkDeclaredBody(exchange, limits.valueBytesMax);
    return never === undefined ? refuse(call, refusal) : exchange.problem(never);
  }
  if (mayBeLarge(exchange)) {
    putLarge(call, contentType).catch((error: unknown) => failed(call, error));
    return;
  }
  // A body that is still on its way is waited for.
  const reading = readBody(exchange, limits.valueBytesMax);
  if (!(reading instanceof Promise)) return putBody(call, contentType, reading);
  reading.then((body) => putBody(call, contentType, body)).catch((error: unknown) => failed(call, error));
}

function mayBeLarge({ body, request: { headers } }: Exchange): boolean {
  // The fast path takes only bodies that arrived in one read with their headers.
  if (body !== undefined) return false;
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > freeBytesPerRequest;
}

/** Counts the body against the node's memory budget until the write has finished. */
async function putLarge(call: KeyCall, contentType: string): Promise<void> {
  const { exchange, context } = call;
  const memory = new RequestMemory(memoryBudgetOf(context));
  try {
    const body = await readBody(exchange, context.config.limits.valueBytesMax, memory, 1);
    if (body.type === 'aborted') return exchange.abandon();
    if (body.type === 'failure') return exchange.problem(body);
    answerPut(call, await execute(call, putRequest(call, contentType, body.bytes)));
  } finally {
    memory.finish(exchange);
  }
}

function putBody(call: KeyCall, contentType: string, body: BodyResult): void {
  if (body.type === 'aborted') return call.exchange.abandon();
  if (body.type === 'failure') return call.exchange.problem(body);
  perform(call, putRequest(call, contentType, body.bytes), answerPut);
}

function putRequest(call: KeyCall, contentType: string, value: Buffer): KvRequest {
  const { ttlMs, conditions } = call.options;
  return writeRequest(call, { type: 'put', key: call.key, value, contentType, ttlMs, conditions });
}

function answerPut(call: KeyCall, outcome: KvOutcome): void {
  if (outcome.type !== 'done' || outcome.result.type !== 'put') return refuseWrite(call, outcome);
  const { revision, incarnation, created, expiresAt } = outcome.result;
  const headers = writtenHeaders(call, outcome);
  headers.push('ETag', formatETag(incarnation, revision));
  const { partition } = outcome.origin;
  const due = expiresAt === 0 ? undefined : timeOfDay(call, expiresAt, outcome.logTime);
  // Field by field: to spread two objects into the body cost as much as all else about the answer.
  const { key, keyBase64 } = keyInJson(call.key);
  const body = { key, keyBase64, revision, partition, created, expiresAt: due };
  call.exchange.json(created ? 201 : 200, body, headers);
}

/** Answers the exchange, later. */
export function deleteKey(call: KeyCall): void {
  const { key, options } = call;
  perform(call, writeRequest(call, { type: 'delete', key, conditions: options.conditions }), answerDelete);
}

function answerDelete(call: KeyCall, outcome: KvOutcome): void {
  if (outcome.type !== 'done' || outcome.result.type !== 'deleted') return refuseWrite(call, outcome);
  const { revision } = outcome.result;
  const body = { ...keyInJson(call.key), revision, deleted: true };
  call.exchange.json(200, body, writtenHeaders(call, outcome));
}

export function write(call: KeyCall, operation: PutOperation | DeleteOperation): Promise<KvOutcome> {
  return execute(call, writeRequest(call, operation));
}

function writeRequest(call: KeyCall, operation: PutOperation | DeleteOperation): KvRequest {
  const { idempotencyKey } = call.options;
  const dedup = idempotencyKey === undefined ? undefined : dedupOf(idempotencyKey, operation);
  return { type: 'write', key: call.key, body: encodeCommand(operation, dedup) };
}

/** What was applied, and still is no success. */
export function refuseWrite(call: KeyCall, outcome: KvOutcome): void {
  if (outcome.type !== 'done') return refuse(call, outcome);
  const { result, origin } = outcome;
  switch (result.type) {
    case 'not_found':
      return refuseAbsent(call, origin, replayedHeader(outcome));
    case 'condition_failed':
      return refuseCondition(call, origin, { current: result.current, headers: replayedHeader(outcome) });
    case 'key_reused': {
      const detail = 'This Idempotency-Key was already used for a different request. Use a new key for each request.';
      const { partition } = origin;
      const headers = originHeaders(call, origin);
      return call.exchange.problem(failure('idempotency_key_reused', detail, { partition, headers }));
    }
    default:
      return refuse(call, outcome);
  }
}

export function writtenHeaders(call: KeyCall, outcome: WriteOutcome): string[] {
  return [...originHeaders(call, outcome.origin), ...replayedHeader(outcome)];
}

function replayedHeader({ replayed }: WriteOutcome): string[] {
  return replayed ? ['Idempotency-Replayed', 'true'] : [];
}
