/** `/v1/locks`: acquiring, releasing, reading and listing locks. These requests are always forwarded. */
import { isUtf8 } from 'node:buffer';
import { lockLimits } from '../../../api/limits.ts';
import type { RequestBodies } from '../../../api/schemas.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import { formatLeaseId, parseLeaseId } from '../../service/leases/leases.ts';
import type { LockState } from '../../service/locks/inspection.ts';
import type { AcquireRequest } from '../../service/locks/locks.ts';
import { isRefusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, type Failure } from '../failure.ts';
import { readJson } from '../parse/json-body.ts';
import { percentDecode } from '../parse/target.ts';
import { jsonRoute, metered, ok, type JsonRequest, type Reply } from './json-route.ts';
import type { Route } from './route.ts';

const listLimitDefault = 100;

export const lockRoute = jsonRoute('/v1/locks/', 'lock', {
  GET: [[], metered(named(get))],
  POST: [[], metered(named(acquire))],
  DELETE: [['lease', 'token'], named(release)],
});

export const lockRoutes: readonly Route[] = [
  jsonRoute('/v1/locks', 'lock', { GET: [['prefix', 'limit', 'cursor'], metered(list)] }),
  lockRoute,
];

async function acquire({ server, exchange, memory, context }: JsonRequest, name: string): Promise<Reply> {
  const body = await readJson(exchange, 'acquireLock', server.config.limits, memory);
  if (body.type !== 'json') return body;
  const terms = parseTerms(body.value);
  if ('type' in terms) return terms;
  // The service limits the waiters, which must use up neither the node's requests in flight nor its memory budget.
  exchange.detach();
  memory.finish(0);
  const grant = await server.kv.locks.acquire(
    {
      ...terms,
      name,
      onClientGone: (stop) => exchange.connection.whenClientEnds(stop),
      onWaited: (waitedMs) => (exchange.startedAt += waitedMs),
    },
    context,
  );
  if (isRefusal(grant)) return grant;
  const { token, lease, key } = grant;
  return ok(
    checked('lockGrant', { name, token, lease: formatLeaseId(lease.id), ttlMs: lease.ttlMs, key: key.toString() }),
  );
}

async function release({ server, context, query }: JsonRequest, name: string): Promise<Reply> {
  const [lease = '', text] = [query.get('lease'), query.get('token')];
  if (lease === '') return failure('invalid_request', 'Pass the lease of the holder or waiter, as in ?lease=ID.');
  const token = text === undefined ? undefined : Number(text);
  if (text !== undefined && !(/^[1-9]\d*$/.test(text) && Number.isSafeInteger(token))) {
    return failure('invalid_request', 'token must be the number that the lock was granted with.');
  }
  return (await server.kv.locks.release({ name, lease, token }, context)) ?? { type: 'reply', status: 204 };
}

async function get({ server, context }: JsonRequest, name: string): Promise<Reply> {
  const lock = await server.kv.locks.get(name, context);
  return isRefusal(lock) ? lock : ok(checked('lock', lockInJson(lock)));
}

async function list({ server, context, query }: JsonRequest): Promise<Reply> {
  const limit = Number(query.get('limit') ?? listLimitDefault);
  const request = { prefix: query.get('prefix') ?? '', limit, cursor: query.get('cursor') };
  const page = await server.kv.locks.list(request, context);
  return isRefusal(page) ? page : ok(checked('locks', { locks: page.locks.map(lockInJson), cursor: page.cursor }));
}

/** Passes on the lock's name, which is the rest of the path. */
function named(serve: (request: JsonRequest, name: string) => Promise<Reply>) {
  return async (request: JsonRequest): Promise<Reply> => {
    const bytes = request.variable.includes('#') ? undefined : percentDecode(request.variable);
    if (bytes !== undefined && isUtf8(bytes)) return serve(request, bytes.toString());
    return failure('invalid_key', 'The name of a lock must be percent-encoded UTF-8. Send "%" as %25 and "#" as %23.');
  };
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

function parseWait(text: string): number | undefined {
  return /^0+ ?(?:ms|s|m|h)?$/i.test(text) ? 0 : parseTtl(text);
}

function lockInJson({ name, holder, waiters }: LockState) {
  return { name, holder: holder ?? null, waiters };
}
