/** `/v1/leases`: granting, renewing, reading, listing and revoking leases. These requests are always forwarded. */
import { errorTable } from '../../../api/errors.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { formatLeaseId, parseLeaseId, type Lease, type LeaseId } from '../../service/leases/leases.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, type Failure } from '../failure.ts';
import { readJson } from '../parse/json-body.ts';
import { parseJsonKey } from '../parse/json-operations.ts';
import { parseSwitch } from '../parse/key-options.ts';
import { keyInJson } from '../parse/key.ts';
import { jsonRoute, metered, ok, type JsonRequest, type Reply } from './json-route.ts';
import type { Route } from './route.ts';

const listLimitDefault = 100;

export const leaseRoutes: readonly Route[] = [
  jsonRoute('/v1/leases', 'lease', {
    GET: [['limit', 'cursor'], metered(list)],
    POST: [[], metered(grant)],
    DELETE: [['owner', 'cursor'], metered(revokeAll)],
  }),
  jsonRoute('/v1/leases/keepalive', 'lease', { POST: [[], keepManyAlive] }),
  jsonRoute('/v1/leases/{id}/keepalive', 'lease', { POST: [[], keepAlive] }),
  jsonRoute('/v1/leases/', 'lease', { GET: [['keys'], metered(get)], DELETE: [[], revoke] }),
];

async function grant({ server: { kv, config }, exchange, memory, context }: JsonRequest): Promise<Reply> {
  const body = await readJson(exchange, 'grantLease', config.limits, memory);
  if (body.type !== 'json') return body;
  const ttl = String(body.value.ttl);
  const ttlMs = parseTtl(ttl);
  if (ttlMs === undefined) return failure('invalid_ttl', explainDuration('ttl', ttl, 'Use 1s to 24h, such as 10s.'));
  const key = body.value.near;
  const near = key === undefined ? undefined : parseJsonKey({ key }, config.limits.keyBytesMax);
  if (near !== undefined && !Buffer.isBuffer(near)) return near;
  const lease = await kv.leases.grant({ ttlMs, near }, context);
  return isRefusal(lease) ? lease : { type: 'reply', status: 201, body: checked('leaseGrant', grantInJson(lease)) };
}

async function keepAlive({ server, context, variable }: JsonRequest): Promise<Reply> {
  const results = await server.kv.leases.keepAlive([parseLeaseId(variable)], context);
  const lease = isRefusal(results) ? results : (results[0] as Lease | Refusal);
  return isRefusal(lease) ? lease : ok(checked('leaseGrant', grantInJson(lease)));
}

async function keepManyAlive({ server: { kv, config }, exchange, memory, context }: JsonRequest): Promise<Reply> {
  const body = await readJson(exchange, 'keepLeasesAlive', config.limits, memory);
  if (body.type !== 'json') return body;
  const { ids } = body.value;
  const renewed = await kv.leases.keepAlive(ids.map(parseLeaseId), context);
  if (isRefusal(renewed)) return renewed;
  const results = renewed.map((lease, at) =>
    isRefusal(lease)
      ? { id: ids[at] as string, status: errorTable[lease.code].status, code: lease.code }
      : { id: ids[at] as string, status: 200, ttlMs: lease.ttlMs },
  );
  return ok(checked('leaseRenewals', { results }));
}

async function get({ server: { kv }, context, query, variable }: JsonRequest): Promise<Reply> {
  const id = parseLeaseId(variable);
  const withKeys = parseSwitch(query, 'keys');
  if (typeof withKeys !== 'boolean') return withKeys;
  if (!withKeys) {
    const lease = await kv.leases.get(id, context);
    return isRefusal(lease) ? lease : ok(checked('lease', leaseInJson(lease)));
  }
  const lease = await kv.leases.getWithKeys(id, context);
  if (isRefusal(lease)) return lease;
  const keys = lease.keys.map((key) => keyInJson(asBuffer(key)));
  return ok(checked('lease', { ...leaseInJson(lease), keys, moreKeys: lease.moreKeys || undefined }));
}

async function revoke({ server, context, variable }: JsonRequest): Promise<Reply> {
  const revoked = await server.kv.leases.revoke(parseLeaseId(variable), context);
  return isRefusal(revoked) ? revoked : { type: 'reply', status: 204 };
}

async function revokeAll({ server, context, query }: JsonRequest): Promise<Reply> {
  const after = parseCursor(query.get('cursor'));
  if (after !== undefined && 'type' in after) return after;
  const done = await server.kv.leases.revokeAll({ owner: query.get('owner') ?? '', after }, context);
  if (isRefusal(done)) return done;
  return ok(checked('revokedLeases', { revoked: done.count, cursor: done.last && formatLeaseId(done.last) }));
}

async function list({ server, context, query }: JsonRequest): Promise<Reply> {
  const after = parseCursor(query.get('cursor'));
  if (after !== undefined && 'type' in after) return after;
  const page = await server.kv.leases.list({ limit: Number(query.get('limit') ?? listLimitDefault), after }, context);
  if (isRefusal(page)) return page;
  return ok(checked('leases', { leases: page.leases.map(leaseInJson), cursor: page.last && formatLeaseId(page.last) }));
}

function parseCursor(cursor: string | undefined): LeaseId | undefined | Failure {
  const after = cursor === undefined ? undefined : parseLeaseId(cursor);
  if (after === undefined || formatLeaseId(after) === cursor) return after;
  return failure('invalid_request', "Invalid cursor. Pass the previous page's cursor unchanged, or omit it.");
}

function grantInJson({ id, ttlMs }: Lease) {
  return { id: formatLeaseId(id), ttlMs };
}

function leaseInJson(lease: Lease) {
  return { ...grantInJson(lease), remainingMs: lease.remainingMs, owner: lease.owner || undefined };
}
