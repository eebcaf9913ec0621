/**
 * The shorthand routes that small key-value servers made popular. They run the same operations as `/v1/kv/`, with the
 * same rules and limits. They are always forwarded, also under `routing: "redirect"`. Values are text unless they are
 * sent as base64.
 */
import { isUtf8 } from 'node:buffer';
import { formatETag } from '../../../api/etag.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import type { ValueRecord } from '../../../core/kv/types.ts';
import type { KeyOutcome } from '../../service/kv-service.ts';
import { checkValue } from '../../service/limits.ts';
import { linearizable } from '../../service/stale-reads.ts';
import { checked } from '../checked-body.ts';
import { parseConditions } from '../parse/conditions.ts';
import { failure, isFailure, refusalFailure, type Failure } from '../failure.ts';
import { memberText } from '../parse/json-member.ts';
import { parseJsonKey, parseJsonValue, valueInJson } from '../parse/json-operations.ts';
import type { KeyCall } from './key-call.ts';
import { parseIdempotencyKey } from '../parse/key-options.ts';
import { checkKeyBytes, keyInJson, parsePathKey } from '../parse/key.ts';
import { text } from '../parse/query.ts';
import { bytesToEncode } from '../../service/memory-budget.ts';
import { endpoint, json, route, type Reply, type Request } from './endpoint.ts';
import { respondToRead } from './read-key.ts';
import { setSlashHint } from '../route-hints.ts';
import { percentDecode } from '../parse/target.ts';
import { refuseWrite, write, writtenHeaders } from './write-key.ts';

const textType = 'text/plain; charset=utf-8';
const onKey = { timed: true, conditional: true } as const;

const setByBody = endpoint({ ...onKey, body: 'simpleSet', storesValue: true }, (request) => {
  const { config, body, bodyBytes } = request;
  const key = parseJsonKey(body, config.limits.keyBytesMax);
  if (isFailure(key)) return key;
  const { value, valueBase64 } = body;
  const ttl = body.ttl === undefined ? undefined : String(body.ttl);
  if (value !== undefined && typeof value !== 'string') {
    return set(request, { key, value: memberText(bodyBytes, 'value'), contentType: 'application/json', ttl });
  }
  const bytes = parseJsonValue({ value, valueBase64 });
  if (isFailure(bytes)) return bytes;
  return set(request, { key, value: bytes, contentType: value === undefined ? '' : textType, ttl });
});

const setByQuery = endpoint(
  { ...onKey, query: { key: text, value: text, ttl: text }, withoutHead: true },
  (request) => {
    const { key, value, ttl } = request.query;
    if (key === undefined || value === undefined) {
      return failure(
        'invalid_request',
        'Missing key or value. Use /set?key=name&value=text, optionally with &ttl=60s.',
      );
    }
    return set(request, { key: Buffer.from(key), value: Buffer.from(value), contentType: textType, ttl });
  },
);

/** The key ends at the first slash. Further slashes belong to the value. */
const setByPath = endpoint(onKey, (request) => {
  const { config, variable: rest } = request;
  const slash = rest.indexOf('/');
  const value = slash === -1 ? undefined : percentDecode(rest.slice(slash + 1));
  if (value === undefined || !isUtf8(value)) {
    return failure('invalid_request', `Use /set/{key}/{value}, both percent-encoded UTF-8. ${setSlashHint}`);
  }
  const key = parsePathKey(rest.slice(0, slash), config.limits.keyBytesMax);
  return isFailure(key) ? key : set(request, { key: key.bytes, value, contentType: textType, ttl: undefined });
});

const getByQuery = endpoint({ ...onKey, query: { key: text } }, (request) => {
  const { key } = request.query;
  return key === undefined ? missingKey('/get?key=name') : get(request, Buffer.from(key));
});

const getByPath = endpoint(onKey, (request) => {
  const { config, variable: rest } = request;
  if (!rest.startsWith('key=')) return missingKey('/get/key=name or /get?key=name');
  const key = parsePathKey(rest.slice('key='.length), config.limits.keyBytesMax);
  return isFailure(key) ? key : get(request, key.bytes);
});

const deleteByQuery = endpoint({ ...onKey, query: { key: text } }, async (request) => {
  if (request.query.key === undefined) return missingKey('/delete?key=name');
  const key = Buffer.from(request.query.key);
  const call = callFor(request, key);
  if (isFailure(call)) return call;
  const outcome = await write(call, { type: 'delete', key, conditions: call.options.conditions });
  if (outcome.type !== 'done' || outcome.result.type !== 'deleted') return refuseWrite(call, outcome);
  return json('simpleDelete', { ...keyInJson(key), deleted: true }, { headers: writtenHeaders(call, outcome) });
});

export const simpleRoutes = [
  route('/set', 'token', 'put', { POST: setByBody, GET: setByQuery }),
  route('/put', 'token', 'put', { PUT: setByBody }),
  route('/set/', 'token', 'put', { POST: setByPath }),
  route('/get', 'token', 'get', { GET: getByQuery }),
  route('/get/', 'token', 'get', { GET: getByPath }),
  route('/delete', 'token', 'delete', { DELETE: deleteByQuery }),
];

interface SimplePut {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly contentType: string;
  readonly ttl: string | undefined;
}

async function set(request: Request, { key, value, contentType, ttl }: SimplePut): Promise<Reply> {
  const call = callFor(request, key);
  if (isFailure(call)) return call;
  const tooLarge = checkValue(value, request.config.limits.valueBytesMax);
  if (tooLarge !== undefined) return tooLarge;
  const ttlMs = ttl === undefined ? 0 : parseTtl(ttl);
  if (ttlMs === undefined) return failure('invalid_ttl', explainDuration('ttl', ttl ?? ''));
  const { conditions } = call.options;
  const outcome = await write(call, { type: 'put', key, value, contentType, ttlMs, conditions });
  if (outcome.type !== 'done' || outcome.result.type !== 'put') return refuseWrite(call, outcome);
  const { revision, generation } = outcome.result;
  const headers = [...writtenHeaders(call, outcome), 'ETag', formatETag(generation, revision)];
  return json('simpleSet', { ...keyInJson(key), ...valueInJson(value), revision }, { headers });
}

async function get(request: Request, key: Buffer): Promise<Reply> {
  const { kv, exchange, memory } = request;
  const call = callFor(request, key);
  if (isFailure(call)) return call;
  const outcome = await new Promise<KeyOutcome>((answer, fail) => {
    kv.get(key, linearizable, call.options, { answer, fail });
  });
  exchange.usage.single({ key }, outcome);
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

function callFor(request: Request, key: Buffer): KeyCall | Failure {
  const { config, exchange, timeoutMs } = request;
  const { headers } = exchange.request;
  const refused = checkKeyBytes(key, config.limits.keyBytesMax);
  if (refused !== undefined) return refused;
  const idempotencyKey = parseIdempotencyKey(headers);
  if (isFailure(idempotencyKey)) return idempotencyKey;
  const parsed = parseConditions(headers);
  if (isFailure(parsed)) return parsed;
  const options = {
    type: 'options',
    principal: exchange.principal,
    account: exchange.account,
    route: 'forward',
    timeoutMs,
    consistency: linearizable,
    ttlMs: 0,
    conditions: parsed.conditions,
  } as const;
  return { context: request, exchange, key, options: { ...options, idempotencyKey } };
}

function missingKey(example: string): Failure {
  return failure('invalid_request', `Missing key. Use ${example}.`);
}
