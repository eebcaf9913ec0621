/** `DELETE /v1/kv`: deletes all keys with a prefix. */
import { asSentence } from '../../../api/errors.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { parseClientTimeout, parseQuery, plainContext } from '../parse/key-options.ts';
import { parseBytes } from '../parse/scan-query.ts';
import { splitTarget } from '../parse/target.ts';
import type { Exchange } from '../server/exchange.ts';

export async function deletePrefix({ kv, config: { limits } }: HttpContext, exchange: Exchange): Promise<void> {
  const { headers, url = '' } = exchange.request;
  const timeoutMs = parseClientTimeout(headers, limits);
  if (typeof timeoutMs === 'object') return exchange.problem(timeoutMs);
  const refused = checkHeaders(headers);
  if (refused !== undefined) return exchange.problem(refused);
  const query = parseQuery(splitTarget(url).query);
  if (query.type === 'failure') return exchange.problem(query);
  const prefix = parsePrefix(query.values, limits.keyBytesMax);
  if (!Buffer.isBuffer(prefix)) return exchange.problem(prefix);

  // A disconnect cannot be distinguished from a half-close.
  const mayBeAbandoned = (): boolean => !exchange.connection.socket.readable;
  const request = { prefix, cursor: query.values.get('cursor'), mayBeAbandoned };
  const outcome = await kv.deletePrefix(request, plainContext(exchange, timeoutMs));
  if (outcome.type === 'refused') return exchange.problem(refusalFailure(outcome));
  if (outcome.type === 'deleted') {
    return exchange.json(200, checked('prefixDelete', { deleted: outcome.deleted, cursor: outcome.cursor }));
  }
  const { cause, deleted } = outcome;
  const worst = cause && outcomeFailure(cause.outcome, cause.kind, '');
  exchange.problem(partly(worst ?? failure('outcome_unknown', 'The request timed out.'), deleted));
}

/** These headers are refused, because the client would rely on them. */
function checkHeaders(headers: Exchange['request']['headers']): Failure | undefined {
  for (const name of ['idempotency-key', 'if-match', 'if-none-match']) {
    if (headers[name] === undefined) continue;
    return failure('invalid_request', `A prefix delete does not support the ${name} header.`);
  }
  return undefined;
}

function parsePrefix(values: ReadonlyMap<string, string>, keyBytesMax: number): Buffer | Failure {
  const known = ['prefix', 'prefixBase64', 'confirm', 'confirmBase64', 'cursor', 'route'];
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A prefix delete accepts prefix, confirm and cursor.`;
    return failure('invalid_request', detail);
  }
  const name = values.has('prefixBase64') ? 'prefixBase64' : 'prefix';
  const confirmed = values.get(name.replace('prefix', 'confirm'));
  const prefix = values.get(name);
  if (prefix === undefined || prefix === '') {
    return failure('invalid_request', 'A prefix delete requires a non-empty ?prefix=.');
  }
  if (confirmed !== prefix) {
    const repeat = `${name.replace('prefix', 'confirm')}=${encodeURIComponent(prefix)}`;
    return failure('invalid_request', `This would delete all keys with the prefix. Add ${repeat} to confirm.`);
  }
  return parseBytes(values, 'prefix', keyBytesMax) ?? Buffer.alloc(0);
}

/** Once a key was deleted, the outcome cannot be `not_applied`. The client parses "N keys were removed". */
function partly(worst: Failure, deleted: number): Failure {
  const { code, detail, headers } = worst;
  if (deleted === 0 || code === 'outcome_unknown') {
    return failure(code, `${asSentence(detail)} ${deleted} keys were removed; send it again to remove the rest.`, {
      ...(headers === undefined ? {} : { headers }),
    });
  }
  return failure(
    'outcome_unknown',
    `${deleted} keys were removed before a partition failed: ${asSentence(detail)} Send it again to remove the rest.`,
  );
}
