/**
 * GET, HEAD, PUT and DELETE on `/v1/kv/` and `/v1/kv64/`. The fast path and Express share this handler, so that their
 * behavior cannot differ.
 */
import { maybeRefuseCaller } from '../server/authorization.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { failed, type KeyCall } from './key-call.ts';
import { parseKeyOptions } from '../parse/key-options.ts';
import { parseBase64UrlKey, parsePathKey, keyPrefix, base64KeyPrefix } from '../parse/key.ts';
import { readKey } from './read-key.ts';
import { emptyKey } from '../route-hints.ts';
import { splitTarget } from '../parse/target.ts';
import { deleteKey, putKey } from './write-key.ts';

export const keyMethods = 'GET, HEAD, PUT, DELETE';

/** The path must start with one of the two prefixes. */
export function handleKey(context: HttpContext, exchange: Exchange): void {
  if (maybeRefuseCaller(context, exchange, 'token', keyPrefix)) return;
  const { request } = exchange;
  const { limits } = context.config;
  const { path, query } = splitTarget(request.url ?? '');
  const key = path.startsWith(keyPrefix)
    ? parsePathKey(path.slice(keyPrefix.length), limits.keyBytesMax)
    : parseBase64UrlKey(path.slice(base64KeyPrefix.length), limits.keyBytesMax);
  const { method } = request;
  if (method !== 'GET' && method !== 'HEAD' && method !== 'PUT' && method !== 'DELETE') {
    exchange.problem(methodNotAllowed(keyMethods));
    return;
  }
  exchange.operation = method === 'PUT' ? 'put' : method === 'DELETE' ? 'delete' : 'get';
  if (key.type === 'failure') {
    exchange.problem(path === keyPrefix ? emptyKey : key);
    return;
  }
  exchange.usage.concerns('key', key.bytes);
  const options = parseKeyOptions(exchange, method, query, context.config);
  if (options.type === 'failure') {
    exchange.problem(options);
    return;
  }
  const call: KeyCall = { context, exchange, key: key.bytes, options };
  try {
    if (method === 'PUT') putKey(call);
    else if (method === 'DELETE') deleteKey(call);
    else readKey(call);
  } catch (error) {
    failed(call, error);
  }
}

export function methodNotAllowed(allow: string): Failure {
  return failure('method_not_allowed', `This route allows ${allow}.`, { headers: ['Allow', allow] });
}
