/** Prefix deletes, counts and client ids. Scans, batches and transactions have files of their own. */
import { asSentence } from '../../../api/errors.ts';
import type { OnDeleted } from '../../service/prefix-delete/page.ts';
import { startAfter } from '../../service/scan/cursor.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { failsOnStall } from '../parse/key-options.ts';
import { bytes, parseBytes, text, type Query } from '../parse/query.ts';
import { boundParameters, boundsOf, momentOf, momentParameters } from '../parse/scan-query.ts';
import type { Exchange } from '../server/exchange.ts';
import { endpoint, json, route } from './endpoint.ts';

/** The prefix is not `bytes`, because the confirmation must repeat it in the same encoding. */
const parameters = { prefix: text, prefixBase64: text, confirm: text, confirmBase64: text, cursor: text, route: text };

export const deletePrefix = endpoint({ query: parameters, timed: true }, async (request) => {
  const { kv, config, exchange, query, caller } = request;
  const prefix = checkHeaders(exchange.request.headers) ?? parsePrefix(query, config.limits.keyBytesMax);
  if (isFailure(prefix)) return prefix;
  // A disconnect cannot be distinguished from a half-close.
  const mayBeAbandoned = (): boolean => !exchange.connection.socket.readable;
  exchange.usage.concerns('prefix', prefix);
  const onDeleted: OnDeleted = (keys, revision) => exchange.usage.deleted(keys, revision);
  const outcome = await kv.deletePrefix({ prefix, cursor: query.cursor, mayBeAbandoned, onDeleted }, caller);
  if (outcome.type === 'refused') return outcome;
  if (outcome.type === 'deleted') {
    return json('prefixDelete', { deleted: outcome.deleted, atLeast: outcome.atLeast, cursor: outcome.cursor });
  }
  const { cause, deleted } = outcome;
  const worst = cause && outcomeFailure(cause.outcome, cause.kind, '');
  return partly(worst ?? failure('outcome_unknown', 'The request timed out.'), deleted);
});

const countParameters = { ...boundParameters, after: bytes, cursor: text, ...momentParameters, route: text };

const count = endpoint({ query: countParameters, timed: true }, async ({ kv, exchange, query, caller }) => {
  const { after, cursor } = query;
  const moment = momentOf(query, exchange.request.headers);
  if (isFailure(moment)) return moment;
  const whole = { ...boundsOf(query), reverse: false, keysOnly: true };
  const range = after === undefined || after.length === 0 ? whole : startAfter(whole, after);
  // A disconnect cannot be distinguished from a half-close.
  const mayBeAbandoned = (): boolean => !exchange.connection.socket.readable;
  const failOnStall = failsOnStall(exchange.request.headers);
  exchange.usage.concernsRange(whole);
  const outcome = await kv.count({ range, cursor, mayBeAbandoned, ...moment }, { ...caller, failOnStall });
  if (outcome.type === 'refused') return outcome;
  if (outcome.type === 'failed') return outcomeFailure(outcome.outcome, 'read', '');
  return json('count', { count: outcome.count, cursor: outcome.cursor });
});

/** Issues the id with which a client makes its writes exactly-once cheaply. */
const issueSession = endpoint({}, ({ kv }) => {
  const { id, ttlMs } = kv.issueSession();
  return json('session', { id, ttlMs });
});

export const manyKeysRoutes = [
  route('/v1/count', 'token', 'count', { GET: count }),
  route('/v1/sessions', 'token', 'session', { POST: issueSession }),
];

/** An idempotency key is refused, because the client would rely on it. */
function checkHeaders(headers: Exchange['request']['headers']): Failure | undefined {
  if (headers['idempotency-key'] === undefined) return undefined;
  return failure('invalid_request', 'A prefix delete does not support the idempotency-key header.');
}

function parsePrefix(query: Query<typeof parameters>, keyBytesMax: number): Buffer | Failure {
  const prefix = query.prefixBase64 ?? query.prefix;
  if (prefix === undefined || prefix === '') {
    return failure('invalid_request', 'A prefix delete requires a non-empty ?prefix=.');
  }
  const confirm = query.prefixBase64 === undefined ? 'confirm' : 'confirmBase64';
  if (query[confirm] !== prefix) {
    const repeat = `${confirm}=${encodeURIComponent(prefix)}`;
    return failure('invalid_request', `This would delete all keys with the prefix. Add ${repeat} to confirm.`);
  }
  return parseBytes('prefix', { text: query.prefix, base64: query.prefixBase64 }, keyBytesMax) as Buffer | Failure;
}

/** Once a key was deleted, the outcome cannot be `not_applied`. Released clients parse "N keys were removed". */
function partly(worst: Failure, deleted: number): Failure {
  const { code, detail, headers } = worst;
  if (deleted === 0 || code === 'outcome_unknown') {
    // A step whose outcome is unknown may have deleted its keys, or may still.
    const count = code === 'outcome_unknown' ? `At least ${deleted}` : deleted;
    return failure(code, `${asSentence(detail)} ${count} keys were removed; send it again to remove the rest.`, {
      deleted,
      ...(headers === undefined ? {} : { headers }),
    });
  }
  return failure(
    'outcome_unknown',
    `${deleted} keys were removed before a partition failed: ${asSentence(detail)} Send it again to remove the rest.`,
    { deleted },
  );
}
