/** GET and HEAD of one key. */
import { formatETag } from '../../api/etag.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { KvOutcome, Origin } from '../../cluster/routing/requests.ts';
import { conditionsHold } from '../../kv/conditions.ts';
import type { ValueRecord } from '../../kv/types.ts';
import { octetStream } from '../parse/content-type.ts';
import {
  failed,
  originHeaders,
  perform,
  refuse,
  refuseAbsent,
  refuseCondition,
  timeOfDay,
  type KeyCall,
} from './key-call.ts';
import { freeBytesPerRequest, memoryBudgetOf, RequestMemory } from '../../service/memory-budget.ts';

type ReadOutcome = Extract<KvOutcome, { type: 'value' | 'stale_value' }>;

/** Answers the exchange, now or later. */
export function readKey(call: KeyCall): void {
  const { key, options } = call;
  const { level } = options.consistency;
  if (level === 'linearizable') return perform(call, { type: 'read', key }, answerRead);
  const reading = level === 'stale' ? readStale(call, options.timeoutMs) : readOrFallBack(call);
  reading.then((outcome) => answerRead(call, outcome)).catch((error: unknown) => failed(call, error));
}

/** `answerValue`: how a value is told that the client wants and does not have; all headers that hold of it are given. */
export function answerRead(call: KeyCall, outcome: KvOutcome, answerValue = answerBytes): void {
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
  answerValue(call, record, headers);
}

function answerBytes({ context, exchange }: KeyCall, record: ValueRecord, headers: string[]): void {
  const contentType = record.contentType === '' ? octetStream : record.contentType;
  headers.push('Content-Type', contentType, 'X-Content-Type-Options', 'nosniff', 'Content-Security-Policy', 'sandbox');
  const value = asBuffer(record.value);
  if (value.length <= freeBytesPerRequest || exchange.request.method === 'HEAD') {
    return exchange.answer(200, headers, value);
  }
  const memory = new RequestMemory(memoryBudgetOf(context));
  if (!memory.maybeReserve(value.length)) return exchange.problem(memory.refusal);
  try {
    exchange.answer(200, headers, value);
  } finally {
    memory.finish(exchange);
  }
}

function readStale({ context, key, options }: KeyCall, timeoutMs: number): Promise<KvOutcome> {
  const { stalenessMsMax } = options.consistency;
  const deadlineAt = context.node.nowMs() + timeoutMs;
  return context.node.execute(
    { type: 'stale', key, stalenessMsMax },
    { route: 'forward', hops: options.hops, deadlineAt },
  );
}

/** Forwarded, as who is sent to a leader that dies meanwhile has nobody to fall back to. Some of the time is kept for that. */
async function readOrFallBack(call: KeyCall): Promise<KvOutcome> {
  const { context, key, options } = call;
  const { timeoutMs, hops } = options;
  const keptMs = Math.min(context.config.limits.staleReadTimeoutMs, timeoutMs / 2);
  const endsAt = context.node.nowMs() + timeoutMs;
  const outcome = await context.node.execute(
    { type: 'read', key },
    { route: 'forward', hops, deadlineAt: endsAt - keptMs },
  );
  if (!isLeaderUnavailable(outcome)) return outcome;
  const stale = await readStale(call, Math.max(1, endsAt - context.node.nowMs()));
  return stale.type === 'stale_value' || stale.type === 'too_stale' ? stale : outcome;
}

function isLeaderUnavailable(outcome: KvOutcome): boolean {
  if (outcome.type === 'overloaded') return outcome.congested === true;
  return outcome.type === 'no_leader' || outcome.type === 'partition_stopped' || outcome.type === 'shutting_down';
}

/** Whose state is stale is not said to lead. */
function originOf({ context }: KeyCall, { type, origin }: ReadOutcome): Origin {
  return type === 'value' ? origin : { ...origin, nodeId: context.node.nodeId };
}

function consistencyHeaders(outcome: ReadOutcome): string[] {
  if (outcome.type === 'value') return ['Flotilla-Consistency', 'linearizable'];
  return ['Flotilla-Consistency', 'stale', 'Flotilla-Staleness-Ms', String(outcome.stalenessMs)];
}

/** What holds of a value whether it is sent or the client has it. `no-store`, because a cache could not say how old its copy is. */
function valueHeaders(call: KeyCall, outcome: ReadOutcome, record: ValueRecord): string[] {
  const { incarnation, revision, expiresAt } = record;
  const headers = originHeaders(call, originOf(call, outcome));
  headers.push('ETag', formatETag(incarnation, revision), 'Flotilla-Revision', String(revision));
  headers.push('Cache-Control', 'no-store');
  if (expiresAt !== 0) headers.push('Flotilla-Expires-At', timeOfDay(call, expiresAt, outcome.logTime));
  return headers;
}
