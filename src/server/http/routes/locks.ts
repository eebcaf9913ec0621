/** `/v1/locks`: acquiring, releasing, reading and listing locks. These requests are always forwarded. */
import { isUtf8 } from 'node:buffer';
import { lockLimits } from '../../../api/limits.ts';
import type { RequestBodies } from '../../../api/schemas.ts';
import { explainDuration, parseTtl, parseWait } from '../../../api/ttl.ts';
import { formatLeaseId, parseLeaseId } from '../../service/leases/leases.ts';
import type { LockState } from '../../service/locks/inspection.ts';
import type { AcquireRequest } from '../../service/locks/locks.ts';
import { lockPrefix } from '../../service/locks/names.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { parameter, text } from '../parse/query.ts';
import { percentDecode } from '../parse/target.ts';
import { endpoint, json, noContent, route } from './endpoint.ts';
import { forwarded, limit, metered } from './leases.ts';

const acquire = endpoint({ ...metered({}), body: 'acquireLock' }, async (request) => {
  const { kv, exchange, memory, variable, body, caller } = request;
  const name = parseName(variable);
  if (isFailure(name)) return name;
  exchange.usage.concerns('prefix', lockPrefix(name));
  const terms = parseTerms(body);
  if (isFailure(terms)) return terms;
  // The service limits the waiters, which must use up neither the node's requests in flight nor its memory budget.
  exchange.detach();
  memory.finish(0);
  const grant = await kv.locks.acquire(
    {
      ...terms,
      name,
      onClientGone: (stop) => exchange.connection.whenClientEnds(stop),
      onWaited: (waitedMs) => (exchange.startedAt += waitedMs),
    },
    caller,
  );
  if (isRefusal(grant)) return grant;
  const { token, lease, key } = grant;
  return json('lockGrant', { name, token, lease: formatLeaseId(lease.id), ttlMs: lease.ttlMs, key: key.toString() });
});

const contender = { lease: parameter(parseLease), token: parameter(parseToken), ...forwarded.query };

const release = endpoint({ ...forwarded, query: contender }, async ({ kv, variable, query, caller }) => {
  const name = parseName(variable);
  if (isFailure(name)) return name;
  const outcome = await kv.locks.release({ name, lease: query.lease, token: query.token }, caller);
  if (outcome?.type === 'not_held') return { type: 'reply', status: 204, headers: ['Flotilla-Not-Held', 'true'] };
  return outcome ?? noContent;
});

const get = endpoint(metered({}), async ({ kv, variable, caller }) => {
  const name = parseName(variable);
  if (isFailure(name)) return name;
  const lock = await kv.locks.get(name, caller);
  return isRefusal(lock) ? lock : json('lock', lockInJson(lock));
});

const list = endpoint(metered({ prefix: text, limit, cursor: text }), async ({ kv, query, caller }) => {
  const page = await kv.locks.list({ prefix: query.prefix ?? '', limit: query.limit, cursor: query.cursor }, caller);
  return isRefusal(page) ? page : json('locks', { locks: page.locks.map(lockInJson), cursor: page.cursor });
});

export const lockRoutes = [
  route('/v1/locks', 'token', 'lock', { GET: list }),
  route('/v1/locks/', 'token', 'lock', { GET: get, POST: acquire, DELETE: release }),
];

/** The name of a lock is the rest of the path. */
function parseName(rest: string): string | Failure {
  const bytes = rest.includes('#') ? undefined : percentDecode(rest);
  if (bytes !== undefined && isUtf8(bytes)) return bytes.toString();
  return failure('invalid_key', 'The name of a lock must be percent-encoded UTF-8. Send "%" as %25 and "#" as %23.');
}

function parseLease(sent: string | undefined): string | Failure {
  return sent || failure('invalid_request', 'Pass the lease of the holder or waiter, as in ?lease=ID.');
}

function parseToken(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  if (/^[1-9]\d*$/.test(sent) && Number.isSafeInteger(Number(sent))) return Number(sent);
  return failure('invalid_request', 'token must be the number that the lock was granted with.');
}

function parseTerms(body: RequestBodies['acquireLock']): Omit<AcquireRequest, 'name'> | Failure {
  const { lease, ttl, value = '', wait, stay = false } = body;
  if ((lease === undefined) === (ttl === undefined)) {
    return failure('invalid_request', 'Pass either a ttl, as in {"ttl":"10s"}, or the id of a lease as "lease".');
  }
  if (/\p{Surrogate}/u.test(value))
    return failure('invalid_request', 'value has an unpaired surrogate. Send valid Unicode.');
  const waitMs = wait === undefined ? lockLimits.waitMsDefault : parseWait(String(wait));
  if (waitMs === undefined) {
    return failure(
      'invalid_request',
      explainDuration('wait', String(wait), 'Use up to 1h, such as 30s, or 0 to only try.'),
    );
  }
  const terms = { value: Buffer.from(value), waitMs, stay };
  if (lease !== undefined) return { ...terms, lease: parseLeaseId(lease) };
  const ttlMs = parseTtl(String(ttl));
  if (ttlMs !== undefined) return { ...terms, lease: { ttlMs } };
  return failure('invalid_ttl', explainDuration('ttl', String(ttl), 'Use 1s to 24h, such as 10s.'));
}

function lockInJson({ name, holder, waiters }: LockState) {
  return { name, holder: holder ?? null, waiters };
}
