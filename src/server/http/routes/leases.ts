/** `/v1/leases`: granting, renewing, reading, listing and revoking leases. These requests are always forwarded. */
import { errorTable } from '../../../api/errors.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { formatLeaseId, parseLeaseId, type Lease, type LeaseId } from '../../service/leases/leases.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { parseJsonKey } from '../parse/json-operations.ts';
import { keyInJson } from '../parse/key.ts';
import { flag, parameter, text, type QueryTable } from '../parse/query.ts';
import { endpoint, json, noContent, route } from './endpoint.ts';

/** Lease and lock requests accept `route` and ignore it. Renewals and releases are not metered: that would cost locks. */
export const forwarded = { query: { route: text }, timed: true } as const;
const onLease = { ...forwarded, needsTarget: true } as const;

export function metered<Table extends QueryTable>(query: Table) {
  return { query: { ...query, ...forwarded.query }, timed: true, metered: true } as const;
}

/** The service checks the range. */
export const limit = parameter((sent) => Number(sent ?? 100));
const cursor = parameter(parseCursor);

const grant = endpoint({ ...metered({}), body: 'grantLease' }, async ({ kv, config, body, caller }) => {
  const ttl = String(body.ttl);
  const ttlMs = parseTtl(ttl);
  if (ttlMs === undefined) return failure('invalid_ttl', explainDuration('ttl', ttl, 'Use 1s to 24h, such as 10s.'));
  const near = body.near === undefined ? undefined : parseJsonKey({ key: body.near }, config.limits.keyBytesMax);
  if (isFailure(near)) return near;
  const lease = await kv.leases.grant({ ttlMs, near }, caller);
  return isRefusal(lease) ? lease : json('leaseGrant', grantInJson(lease), { status: 201 });
});

const keepAlive = endpoint(onLease, async ({ kv, variable, caller }) => {
  const results = await kv.leases.keepAlive([parseLeaseId(variable)], caller);
  const lease = isRefusal(results) ? results : (results[0] as Lease | Refusal);
  return isRefusal(lease) ? lease : json('leaseGrant', grantInJson(lease));
});

const keepManyAlive = endpoint({ ...forwarded, body: 'keepLeasesAlive' }, async ({ kv, body: { ids }, caller }) => {
  const renewed = await kv.leases.keepAlive(ids.map(parseLeaseId), caller);
  if (isRefusal(renewed)) return renewed;
  const results = renewed.map((lease, at) =>
    isRefusal(lease)
      ? { id: ids[at] as string, status: errorTable[lease.code].status, code: lease.code }
      : { id: ids[at] as string, status: 200, ttlMs: lease.ttlMs },
  );
  return json('leaseRenewals', { results });
});

const get = endpoint(metered({ keys: flag }), async ({ kv, variable, query, caller }) => {
  const id = parseLeaseId(variable);
  if (!query.keys) {
    const lease = await kv.leases.get(id, caller);
    return isRefusal(lease) ? lease : json('lease', leaseInJson(lease));
  }
  const lease = await kv.leases.getWithKeys(id, caller);
  if (isRefusal(lease)) return lease;
  const keys = lease.keys.map((key) => keyInJson(asBuffer(key)));
  return json('lease', { ...leaseInJson(lease), keys, moreKeys: lease.moreKeys || undefined });
});

const revoke = endpoint(onLease, async ({ kv, variable, caller }) => {
  const revoked = await kv.leases.revoke(parseLeaseId(variable), caller);
  return isRefusal(revoked) ? revoked : noContent;
});

const revokeAll = endpoint(metered({ owner: text, cursor }), async ({ kv, query, caller }) => {
  const done = await kv.leases.revokeAll({ owner: query.owner ?? '', after: query.cursor }, caller);
  if (isRefusal(done)) return done;
  return json('revokedLeases', { revoked: done.count, cursor: done.last && formatLeaseId(done.last) });
});

const list = endpoint(metered({ limit, cursor }), async ({ kv, query, caller }) => {
  const page = await kv.leases.list({ limit: query.limit, after: query.cursor }, caller);
  if (isRefusal(page)) return page;
  return json('leases', { leases: page.leases.map(leaseInJson), cursor: page.last && formatLeaseId(page.last) });
});

export const leaseRoutes = [
  route('/v1/leases', 'token', 'lease', { GET: list, POST: grant, DELETE: revokeAll }),
  route('/v1/leases/keepalive', 'token', 'lease', { POST: keepManyAlive }),
  route('/v1/leases/{id}/keepalive', 'token', 'lease', { POST: keepAlive }),
  route('/v1/leases/', 'token', 'lease', { GET: get, DELETE: revoke }),
];

function parseCursor(sent: string | undefined): LeaseId | undefined | Failure {
  const after = sent === undefined ? undefined : parseLeaseId(sent);
  if (after === undefined || formatLeaseId(after) === sent) return after;
  return failure('invalid_request', "Invalid cursor. Pass the previous page's cursor unchanged, or omit it.");
}

function grantInJson({ id, ttlMs }: Lease) {
  return { id: formatLeaseId(id), ttlMs };
}

function leaseInJson(lease: Lease) {
  return { ...grantInJson(lease), remainingMs: lease.remainingMs, owner: lease.owner || undefined };
}
