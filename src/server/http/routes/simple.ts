/**
 * The shorthand routes that small key-value servers made popular. They run the same operations as `/v1/kv/`, with the
 * same rules and limits. They are always forwarded, because their clients follow no redirects. Values are text unless
 * they are sent as base64.
 */
import { isUtf8 } from 'node:buffer';
import { formatETag } from '../../../api/etag.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import type { Config } from '../../../config/config.ts';
import type { ValueRecord } from '../../../core/kv/types.ts';
import type { KeyOutcome } from '../../service/kv-service.ts';
import { checkValue } from '../../service/limits.ts';
import { linearizable } from '../../service/stale-reads.ts';
import { checked } from '../checked-body.ts';
import { parseConditions } from '../parse/conditions.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseJson, readJsonBytes } from '../parse/json-body.ts';
import { memberText } from '../parse/json-member.ts';
import { parseJsonKey, parseJsonValue, valueInJson } from '../parse/json-operations.ts';
import type { KeyCall } from './key-call.ts';
import { parseIdempotencyKey, parseQuery, parseTimeout } from '../parse/key-options.ts';
import { checkKeyBytes, keyInJson, parsePathKey } from '../parse/key.ts';
import { bytesToEncode, type RequestMemory } from '../../service/memory-budget.ts';
import { respondToRead } from './read-key.ts';
import { setSlashHint } from '../route-hints.ts';
import { percentDecode, splitTarget } from '../parse/target.ts';
import { refuseWrite, write, writtenHeaders } from './write-key.ts';
import type { Route } from './route.ts';

const textType = 'text/plain; charset=utf-8';

export const simpleRoutes: readonly Route[] = [
  { path: '/set', access: 'token', operation: 'put', methods: ['POST', 'GET'], serve: setByBodyOrQuery },
  { path: '/put', access: 'token', operation: 'put', methods: ['PUT'], serve: setByBody },
  { path: '/set/', access: 'token', operation: 'put', methods: ['POST'], serve: setByPath },
  { path: '/get', access: 'token', operation: 'get', methods: ['GET', 'HEAD'], serve: getByQuery },
  { path: '/get/', access: 'token', operation: 'get', methods: ['GET', 'HEAD'], serve: getByPath },
  { path: '/delete', access: 'token', operation: 'delete', methods: ['DELETE'], serve: deleteByQuery },
];

interface SetRequest {
  readonly type: 'setting';
  readonly key: Buffer;
  readonly value: Buffer;
  readonly contentType: string;
  readonly ttl: string | undefined;
}

function setByBodyOrQuery(
  context: HttpContext,
  exchange: Exchange,
  rest: string,
  memory: RequestMemory,
): Promise<void> {
  return exchange.request.method === 'GET' ? setByQuery(context, exchange) : setByBody(context, exchange, rest, memory);
}

async function setByBody(context: HttpContext, exchange: Exchange, _: string, memory: RequestMemory): Promise<void> {
  const query = parametersOf(exchange, []);
  if (query.type === 'failure') return exchange.problem(query);
  const { limits } = context.config;
  const body = await readJsonBytes(exchange, limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  const setting = body.type === 'body' ? parseSetRequest(body.bytes, limits) : body;
  if (setting.type === 'failure') return exchange.problem(setting);
  await set(context, exchange, setting);
}

function parseSetRequest(json: Buffer, { keyBytesMax, valueBytesMax }: Config['limits']): SetRequest | Failure {
  const body = parseJson('simpleSet', json, valueBytesMax);
  if (body.type === 'failure') return body;
  const { value, valueBase64, ttl } = body.value;
  const key = parseJsonKey(body.value, keyBytesMax);
  if (!Buffer.isBuffer(key)) return key;
  const setting = { type: 'setting', key, ttl: ttl === undefined ? undefined : String(ttl) } as const;
  if (value !== undefined && typeof value !== 'string') {
    return { ...setting, value: memberText(json, 'value'), contentType: 'application/json' };
  }
  const bytes = parseJsonValue({ value, valueBase64 });
  if (!Buffer.isBuffer(bytes)) return bytes;
  return { ...setting, value: bytes, contentType: value === undefined ? '' : textType };
}

async function setByQuery(context: HttpContext, exchange: Exchange): Promise<void> {
  const query = parametersOf(exchange, ['key', 'value', 'ttl']);
  if (query.type === 'failure') return exchange.problem(query);
  const key = query.values.get('key');
  const value = query.values.get('value');
  if (key === undefined || value === undefined) {
    return exchange.problem(
      failure('invalid_request', 'Missing key or value. Use /set?key=name&value=text, optionally with &ttl=60s.'),
    );
  }
  const ttl = query.values.get('ttl');
  await set(context, exchange, {
    type: 'setting',
    key: Buffer.from(key),
    value: Buffer.from(value),
    contentType: textType,
    ttl,
  });
}

/** The key ends at the first slash. Further slashes belong to the value. */
async function setByPath(context: HttpContext, exchange: Exchange, rest: string): Promise<void> {
  const query = parametersOf(exchange, []);
  if (query.type === 'failure') return exchange.problem(query);
  const slash = rest.indexOf('/');
  const value = slash === -1 ? undefined : percentDecode(rest.slice(slash + 1));
  if (value === undefined || !isUtf8(value)) {
    return exchange.problem(
      failure('invalid_request', `Use /set/{key}/{value}, both percent-encoded UTF-8. ${setSlashHint}`),
    );
  }
  const key = parsePathKey(rest.slice(0, slash), context.config.limits.keyBytesMax);
  if (key.type === 'failure') return exchange.problem(key);
  await set(context, exchange, { type: 'setting', key: key.bytes, value, contentType: textType, ttl: undefined });
}

async function set(context: HttpContext, exchange: Exchange, setting: SetRequest): Promise<void> {
  const { key, value, contentType, ttl } = setting;
  const call = callFor(context, exchange, key);
  if (call.type === 'failure') return exchange.problem(call);
  const tooLarge = checkValue(value, context.config.limits.valueBytesMax);
  if (tooLarge !== undefined) return exchange.problem(refusalFailure(tooLarge));
  const ttlMs = ttl === undefined ? 0 : parseTtl(ttl);
  if (ttlMs === undefined) {
    return exchange.problem(failure('invalid_ttl', explainDuration('ttl', ttl ?? '')));
  }
  const { conditions } = call.options;
  const outcome = await write(call, { type: 'put', key, value, contentType, ttlMs, conditions });
  if (outcome.type !== 'done' || outcome.result.type !== 'put') return refuseWrite(call, outcome);
  const { revision, incarnation } = outcome.result;
  const headers = [...writtenHeaders(call, outcome), 'ETag', formatETag(incarnation, revision)];
  exchange.json(200, checked('simpleSet', { ...keyInJson(key), ...valueInJson(value), revision }), headers);
}

async function getByQuery(context: HttpContext, exchange: Exchange, _: string, memory: RequestMemory): Promise<void> {
  const key = keyOfQuery(exchange, '/get?key=name');
  if (Buffer.isBuffer(key)) await get(context, exchange, key, memory);
  else exchange.problem(key);
}

async function getByPath(context: HttpContext, exchange: Exchange, rest: string, memory: RequestMemory): Promise<void> {
  const query = parametersOf(exchange, []);
  if (query.type === 'failure') return exchange.problem(query);
  if (!rest.startsWith('key=')) {
    return exchange.problem(failure('invalid_request', 'Missing key. Use /get/key=name or /get?key=name.'));
  }
  const key = parsePathKey(rest.slice('key='.length), context.config.limits.keyBytesMax);
  if (key.type === 'failure') return exchange.problem(key);
  await get(context, exchange, key.bytes, memory);
}

async function get(context: HttpContext, exchange: Exchange, key: Buffer, memory: RequestMemory): Promise<void> {
  const call = callFor(context, exchange, key);
  if (call.type === 'failure') return exchange.problem(call);
  const outcome = await new Promise<KeyOutcome>((answer, fail) => {
    context.kv.get(key, linearizable, call.options, { answer, fail });
  });
  respondToRead(call, outcome, (_, record, headers) => {
    if (memory.maybeReserve(bytesToEncode(record.value))) sendJson(call, record, headers);
    else exchange.problem(refusalFailure(memory.refusal));
  });
}

function sendJson({ exchange, key }: KeyCall, record: ValueRecord, headers: string[]): void {
  headers.push('Content-Type', 'application/json');
  const body = checked('simpleGet', { ...keyInJson(key), ...valueInJson(asBuffer(record.value)) });
  exchange.respond(200, headers, `${JSON.stringify(body)}\n`);
}

async function deleteByQuery(context: HttpContext, exchange: Exchange): Promise<void> {
  const key = keyOfQuery(exchange, '/delete?key=name');
  if (!Buffer.isBuffer(key)) return exchange.problem(key);
  const call = callFor(context, exchange, key);
  if (call.type === 'failure') return exchange.problem(call);
  const outcome = await write(call, { type: 'delete', key, conditions: call.options.conditions });
  if (outcome.type !== 'done' || outcome.result.type !== 'deleted') return refuseWrite(call, outcome);
  exchange.json(200, checked('simpleDelete', { ...keyInJson(key), deleted: true }), writtenHeaders(call, outcome));
}

function callFor(
  context: HttpContext,
  exchange: Exchange,
  key: Buffer,
): (KeyCall & { readonly type: 'call' }) | Failure {
  const { limits } = context.config;
  const { headers } = exchange.request;
  const refused = checkKeyBytes(key, limits.keyBytesMax);
  if (refused !== undefined) return refused;
  const timeoutMs = parseTimeout(headers, limits);
  if (typeof timeoutMs !== 'number') return timeoutMs;
  const idempotencyKey = parseIdempotencyKey(headers);
  if (typeof idempotencyKey === 'object') return idempotencyKey;
  const parsed = parseConditions(headers);
  if (parsed.type === 'failure') return parsed;
  const options = {
    type: 'options',
    principal: exchange.principal,
    route: 'forward',
    timeoutMs,
    consistency: linearizable,
    hops: 0,
    ttlMs: 0,
    keepTtl: false,
    keepLease: false,
    lease: undefined,
    conditions: parsed.conditions,
  } as const;
  return { type: 'call', context, exchange, key, options: { ...options, idempotencyKey } };
}

function keyOfQuery(exchange: Exchange, example: string): Buffer | Failure {
  const query = parametersOf(exchange, ['key']);
  if (query.type === 'failure') return query;
  const key = query.values.get('key');
  return key === undefined ? failure('invalid_request', `Missing key. Use ${example}.`) : Buffer.from(key);
}

function parametersOf(exchange: Exchange, known: readonly string[]): ReturnType<typeof parseQuery> {
  const query = parseQuery(splitTarget(exchange.request.url ?? '').query);
  if (query.type === 'failure') return query;
  const unknown = [...query.values.keys()].find((name) => !known.includes(name));
  if (unknown === undefined) return query;
  return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}.`);
}
