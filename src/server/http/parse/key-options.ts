/**
 * Parses the query and headers of a single-key request. Unknown parameters are refused, because silently dropping a
 * condition or a TTL could lose data.
 */
import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders } from 'node:http';
import { omittedIfEmpty } from '../../../api/empty-parameters.ts';
import { putOptions, type Given, type PutOptionName } from '../../../api/put-options.ts';
import type { JsonOperation } from '../../../api/schemas.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import type { Config } from '../../../config/config.ts';
import type { PutOperation } from '../../../core/kv/commands/put.ts';
import type { Conditions } from '../../../core/kv/types.ts';
import type { RequestContext } from '../../service/context.ts';
import { parseLeaseId } from '../../service/leases/leases.ts';
import { linearizable, type Consistency } from '../../service/stale-reads.ts';
import type { Exchange } from '../server/exchange.ts';
import { bodyLengthParameter, parseBodyLength, redirectAdvice } from './body-length.ts';
import { parseConditions } from './conditions.ts';
import { failure, type Failure } from '../failure.ts';
import { percentDecode, splitTarget } from './target.ts';

/** It doubles as the service's context, which saves an object per request. */
export interface KeyOptions extends RequestContext {
  readonly type: 'options';
  readonly route: 'redirect' | 'forward';
  readonly conditions: Conditions;
  /** 0 for no expiry. */
  readonly ttlMs: number;
  /** Undefined if the request has none. */
  readonly putOptions?: PutOptions | undefined;
  readonly consistency: Consistency;
  /** The length that the body must have, if a redirect has named it. */
  readonly bodyLength?: number | undefined;
}

type PutOptions = Pick<PutOperation, PutOptionName>;
type Settings = Pick<Config, 'routing' | 'limits'>;

/** The query parameters that each method accepts. */
const parametersOf: Readonly<Record<KeyMethod, readonly string[]>> = {
  GET: ['route', 'consistency', 'max_staleness', 'fallback'],
  HEAD: ['route', 'consistency', 'max_staleness', 'fallback'],
  PUT: ['route', 'consistency', 'ttl', ...putOptions.map(({ parameter }) => parameter), bodyLengthParameter],
  DELETE: ['route', 'consistency'],
  POST: ['route'],
};
export type KeyMethod = 'GET' | 'HEAD' | 'PUT' | 'DELETE' | 'POST';

export function parseKeyOptions(
  exchange: Exchange,
  method: KeyMethod,
  query: string,
  settings: Settings,
  known = parametersOf[method],
): KeyOptions | Failure {
  const { headers } = exchange.request;
  const parameters = query === '' ? noParameters : parseQuery(query, known);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const refused = checkParameters(method, values, known);
  if (refused !== undefined) return refused;
  const ttlMs = parseLifetime(values.get('ttl'));
  if (typeof ttlMs !== 'number') return ttlMs;
  const bodyLength = parseBodyLength(values.get(bodyLengthParameter));
  if (typeof bodyLength === 'object') return bodyLength;
  const ofPut = values.size === 0 ? undefined : parsePutQuery(values);
  if (ofPut !== undefined && 'type' in ofPut) return ofPut;
  const parsed = parseConditions(headers);
  if (parsed.type === 'failure') return parsed;
  const idempotencyKey = parseIdempotencyKey(headers);
  if (typeof idempotencyKey === 'object') return idempotencyKey;

  const consistency = parseConsistency(method, values);
  if ('type' in consistency) return consistency;
  const route = chooseRoute(exchange, values.get('route'), settings.routing);
  if (typeof route !== 'string') return route;
  const timeoutMs = parseClientTimeout(exchange, settings.limits);
  if (typeof timeoutMs === 'object') return timeoutMs;
  const { conditions } = parsed;
  return {
    type: 'options',
    principal: exchange.principal,
    account: exchange.account,
    route,
    timeoutMs,
    conditions,
    ttlMs,
    putOptions: ofPut,
    idempotencyKey,
    consistency,
    bodyLength,
    failOnStall: failsOnStall(headers),
  };
}

function parsePutQuery(values: ReadonlyMap<string, string>): PutOptions | undefined | Failure {
  let given: Record<string, string | true> | undefined;
  for (const { name, parameter, schema, excludes } of putOptions) {
    const text = values.get(parameter);
    if (text === undefined) continue;
    const value = schema.type === 'boolean' ? parseSwitch(values, parameter) : text;
    if (typeof value === 'object') return value;
    if (value === false) continue;
    if (excludes !== undefined && values.has(excludes)) {
      return failure('invalid_request', `Use either ${excludes} or ${parameter}, not both.`);
    }
    (given ??= {})[name] = value;
  }
  return given && parsePutOptions(given);
}

/** Converts the options that a query or a JSON operation sets to the form that the operation has. */
export function parsePutOptions({ lease, ...others }: Given<JsonOperation & { op: 'put' }>): PutOptions {
  return lease === undefined ? others : { ...others, lease: parseLeaseId(lease) };
}

export function failsOnStall(headers: IncomingHttpHeaders): boolean {
  return headers['flotilla-fail-on-stall'] === 'true';
}

/** For a request that names its keys in its body. */
export function parseRequestOptions(
  exchange: Exchange,
  settings: Settings,
  known = parametersOf.POST,
): KeyOptions | Failure {
  return parseKeyOptions(exchange, 'POST', splitTarget(exchange.request.url ?? '').query, settings, known);
}

/** The part of the client's timeout that the request has not spent in the scheduler. Undefined if it set none. */
export function parseClientTimeout(
  { request, waitedMs }: Exchange,
  { requestTimeoutMsMax }: Config['limits'],
): number | undefined | Failure {
  const sent = request.headers['flotilla-timeout-ms'];
  if (sent === undefined) return undefined;
  const timeoutMs = typeof sent === 'string' && /^[0-9]{1,9}$/.test(sent) ? Number(sent) : 0;
  if (timeoutMs >= 1 && timeoutMs <= requestTimeoutMsMax) return timeoutMs - waitedMs;
  return failure('invalid_request', `Flotilla-Timeout-Ms must be a whole number from 1 to ${requestTimeoutMsMax}.`);
}

interface Parameters {
  readonly type: 'parameters';
  readonly values: ReadonlyMap<string, string>;
}

const noParameters: Parameters = { type: 'parameters', values: new Map() };

/** Percent-decodes names and values, with `+` as a space. Refuses a repeated name, and omits unset `known` ones. */
export function parseQuery(query: string, known: readonly string[]): Parameters | Failure {
  const values = new Map<string, string>();
  const unset: string[] = [];
  for (const pair of query.split('&')) {
    if (pair === '') continue;
    const equals = pair.indexOf('=');
    const name = decodeComponent(equals === -1 ? pair : pair.slice(0, equals));
    const value = decodeComponent(equals === -1 ? '' : pair.slice(equals + 1));
    if (name === undefined || value === undefined) {
      return failure('invalid_request', 'The query is not valid percent-encoded UTF-8.');
    }
    if (values.has(name)) return failure('invalid_request', `Duplicate query parameter ${JSON.stringify(name)}.`);
    values.set(name, value);
    // A name without "=", as in `?reverse`, is meant to have an effect.
    if (value === '' && equals !== -1 && omittedIfEmpty.has(name) && known.includes(name)) unset.push(name);
  }
  for (const name of unset) values.delete(name);
  return { type: 'parameters', values };
}

function checkParameters(
  method: KeyMethod,
  parameters: ReadonlyMap<string, string>,
  known: readonly string[],
): Failure | undefined {
  for (const name of parameters.keys()) {
    if (known.includes(name)) continue;
    const help =
      name === bodyLengthParameter && method === 'GET'
        ? `The client has probably followed the redirect of a PUT with a GET. ${redirectAdvice}`
        : `${method} accepts ${known.join(', ')}.`;
    // The client adds advice to `Unknown query parameter "NAME".`
    return failure('invalid_request', `Unknown query parameter ${JSON.stringify(name)}. ${help}`);
  }
  return undefined;
}

function parseConsistency(method: KeyMethod, values: ReadonlyMap<string, string>): Consistency | Failure {
  const [level, bound, fallback] = [values.get('consistency'), values.get('max_staleness'), values.get('fallback')];
  if (level === undefined && bound === undefined && fallback === undefined) return linearizable;
  const reads = method === 'GET' || method === 'HEAD';
  if (level !== undefined && level !== 'linearizable' && !(reads && level === 'stale')) {
    const known = reads ? 'linearizable or stale' : 'linearizable: only reads may be stale';
    return failure('invalid_request', `consistency must be ${known}.`);
  }
  if (fallback !== undefined && fallback !== 'stale') return failure('invalid_request', 'fallback must be stale.');
  const stale = level === 'stale';
  if (stale && fallback !== undefined) {
    return failure('invalid_request', 'fallback cannot be combined with consistency=stale. Omit one of them.');
  }
  if (bound !== undefined && !stale && fallback === undefined) {
    return failure('invalid_request', 'max_staleness requires consistency=stale or fallback=stale.');
  }
  const stalenessMsMax = bound === undefined ? Infinity : parseTtl(bound, Math.floor);
  if (stalenessMsMax === undefined) {
    return failure('invalid_request', explainDuration('max_staleness', bound ?? ''));
  }
  if (stale) return { level: 'stale', stalenessMsMax };
  return fallback === undefined ? linearizable : { level: 'fallback', stalenessMsMax };
}

function parseLifetime(sent: string | undefined): number | Failure {
  if (sent === undefined) return 0;
  return parseTtl(sent) ?? failure('invalid_ttl', explainDuration('ttl', sent));
}

/** 1 to 128 visible ASCII characters. */
export function parseIdempotencyKey(headers: IncomingHttpHeaders): string | undefined | Failure {
  const sent = headers['idempotency-key'];
  if (sent === undefined || (typeof sent === 'string' && /^[\x21-\x7e]{1,128}$/.test(sent))) return sent;
  return failure('invalid_request', 'Idempotency-Key must be 1 to 128 visible ASCII characters, without spaces.');
}

/**
 * A target that URL parsers change when they read it from `Location`. They resolve the key `a/../b` to `b`, also if
 * its dots are percent-encoded, and read a backslash as a slash.
 */
const unstableTarget = /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?]|$))/i;

/**
 * Safety: a request is forwarded, whatever it asks for, if a client would change it while following a redirect. Clients
 * drop credentials on the way to another port, a browser sends `Origin: null`, and an unstable target names another key.
 */
function chooseRoute(
  { request, allowedOrigin }: Exchange,
  parameter: string | undefined,
  configured: KeyOptions['route'],
): KeyOptions['route'] | Failure {
  const { headers } = request;
  const wanted = parameter ?? headers['flotilla-route'];
  if (wanted !== undefined && wanted !== 'forward' && wanted !== 'redirect') {
    return failure('invalid_request', 'The route must be forward or redirect.');
  }
  if ((wanted ?? configured) === 'forward') return 'forward';
  const hasCredentials = headers.authorization !== undefined || headers.cookie !== undefined;
  if (hasCredentials || allowedOrigin !== undefined || unstableTarget.test(request.url ?? '')) return 'forward';
  // A body without a length comes from a stream, which a client can send again only if it expects to.
  return wanted ?? (headers['transfer-encoding'] === undefined ? 'redirect' : 'forward');
}

/** Parses a boolean query parameter. An absent one is false. */
export function parseSwitch(values: ReadonlyMap<string, string>, name: string): boolean | Failure {
  const text = values.get(name) ?? 'false';
  if (/^(?:true|1|yes|on)$/i.test(text)) return true;
  if (/^(?:false|0|no|off)$/i.test(text)) return false;
  return failure('invalid_request', `${name} must be true or false.`);
}

function decodeComponent(text: string): string | undefined {
  const bytes = percentDecode(text.replaceAll('+', ' '));
  return bytes === undefined || !isUtf8(bytes) ? undefined : bytes.toString();
}
