/** `/v1/leases`: granting, renewing, reading, listing and revoking leases. These requests are always forwarded. */
import { errorTable } from '../../api/errors.ts';
import { explainDuration, parseTtl } from '../../api/ttl.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { RequestContext } from '../../service/context.ts';
import { formatLeaseId, parseLeaseId, type Lease, type LeaseId } from '../../service/leases/leases.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { FrontContext } from '../front-context.ts';
import { readJson } from '../parse/json-body.ts';
import { parseJsonKey } from '../parse/json-operations.ts';
import { parseClientTimeout, parseQuery, parseSwitch, plainContext } from '../parse/key-options.ts';
import { keyInJson } from '../parse/key.ts';
import { splitTarget } from '../parse/target.ts';
import type { Exchange } from '../server/exchange.ts';
import { reading, type Route } from './route.ts';

interface LeaseRequest {
  readonly front: FrontContext;
  readonly exchange: Exchange;
  readonly memory: RequestMemory;
  readonly context: RequestContext;
  readonly query: ReadonlyMap<string, string>;
  /** The lease in the path. */
  readonly id: LeaseId;
}

type Reply =
  | { readonly type: 'reply'; readonly status: number; readonly body?: object }
  | { readonly type: 'aborted' }
  | Failure
  | Refusal;

/** The query parameters that a method accepts, and its handler. */
type Handler = readonly [parameters: readonly string[], serve: (request: LeaseRequest) => Promise<Reply>];

const listLimitDefault = 100;

export const leaseRoutes: readonly Route[] = [
  route('/v1/leases', { GET: [['limit', 'cursor'], list], POST: [[], grant] }),
  route('/v1/leases/keepalive', { POST: [[], keepManyAlive] }),
  route('/v1/leases/{id}/keepalive', { POST: [[], keepAlive] }),
  route('/v1/leases/', { GET: [['keys'], get], DELETE: [[], revoke] }),
];

async function grant({ front: { kv, config }, exchange, memory, context }: LeaseRequest): Promise<Reply> {
  const body = await readJson(exchange, 'grantLease', config.limits, memory);
  if (body.type !== 'json') return body;
  const ttl = String(body.value.ttl);
  const ttlMs = parseTtl(ttl);
  if (ttlMs === undefined) return failure('invalid_ttl', explainDuration('ttl', ttl, 'Use 1s to 24h, such as 10s.'));
  const key = body.value.near;
  const near = key === undefined ? undefined : parseJsonKey({ key }, config.limits.keyBytesMax);
  if (near !== undefined && !Buffer.isBuffer(near)) return near;
  const lease = await kv.leases.grant({ ttlMs, near }, context);
  return isRefusal(lease) ? lease : { type: 'reply', status: 201, body: grantInJson(lease) };
}

async function keepAlive({ front, context, id }: LeaseRequest): Promise<Reply> {
  const results = await front.kv.leases.keepAlive([id], context);
  const lease = isRefusal(results) ? results : (results[0] as Lease | Refusal);
  return isRefusal(lease) ? lease : ok(grantInJson(lease));
}

async function keepManyAlive({ front: { kv, config }, exchange, memory, context }: LeaseRequest): Promise<Reply> {
  const body = await readJson(exchange, 'keepLeasesAlive', config.limits, memory);
  if (body.type !== 'json') return body;
  const { ids } = body.value;
  const renewed = await kv.leases.keepAlive(ids.map(parseLeaseId), context);
  if (isRefusal(renewed)) return renewed;
  const results = renewed.map((lease, at) =>
    isRefusal(lease)
      ? { id: ids[at], status: errorTable[lease.code].status, code: lease.code }
      : { id: ids[at], status: 200, ttlMs: lease.ttlMs },
  );
  return ok({ results });
}

async function get({ front: { kv }, context, query, id }: LeaseRequest): Promise<Reply> {
  const withKeys = parseSwitch(query, 'keys');
  if (typeof withKeys !== 'boolean') return withKeys;
  if (!withKeys) {
    const lease = await kv.leases.get(id, context);
    return isRefusal(lease) ? lease : ok(leaseInJson(lease));
  }
  const lease = await kv.leases.getWithKeys(id, context);
  if (isRefusal(lease)) return lease;
  const keys = lease.keys.map((key) => keyInJson(asBuffer(key)));
  return ok({ ...leaseInJson(lease), keys, moreKeys: lease.moreKeys || undefined });
}

async function revoke({ front, context, id }: LeaseRequest): Promise<Reply> {
  const revoked = await front.kv.leases.revoke(id, context);
  return isRefusal(revoked) ? revoked : { type: 'reply', status: 204 };
}

async function list({ front, context, query }: LeaseRequest): Promise<Reply> {
  const cursor = query.get('cursor');
  const after = cursor === undefined ? undefined : parseLeaseId(cursor);
  if (after !== undefined && formatLeaseId(after) !== cursor) {
    return failure('invalid_request', "Invalid cursor. Pass the previous page's cursor unchanged, or omit it.");
  }
  const page = await front.kv.leases.list({ limit: Number(query.get('limit') ?? listLimitDefault), after }, context);
  if (isRefusal(page)) return page;
  return ok({ leases: page.leases.map(leaseInJson), cursor: page.last && formatLeaseId(page.last) });
}

function route(path: string, handlers: Readonly<Record<string, Handler>>): Route {
  return {
    path,
    access: 'token',
    operation: 'lease',
    methods: Object.keys(handlers).flatMap((method) => (method === 'GET' ? reading : method)),
    answer: async (front, exchange, variable, memory) => {
      const { method = '' } = exchange.request;
      const [parameters, serve] = handlers[method === 'HEAD' ? 'GET' : method] as Handler;
      const parsed = parseRequest(front, exchange, parameters);
      const reply =
        'type' in parsed ? parsed : await serve({ front, exchange, memory, id: parseLeaseId(variable), ...parsed });
      if (reply.type === 'aborted') exchange.abandon();
      else if (reply.type !== 'reply') exchange.problem(reply.type === 'refused' ? refusalFailure(reply) : reply);
      else if (reply.body === undefined) exchange.answer(reply.status, [], '');
      else exchange.json(reply.status, reply.body);
    },
  };
}

function parseRequest(
  { config }: FrontContext,
  exchange: Exchange,
  parameters: readonly string[],
): Pick<LeaseRequest, 'context' | 'query'> | Failure {
  const { url = '', headers } = exchange.request;
  const query = parseQuery(splitTarget(url).query);
  if (query.type === 'failure') return query;
  const unknown = [...query.values.keys()].find((name) => name !== 'route' && !parameters.includes(name));
  if (unknown !== undefined) return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}.`);
  const timeoutMs = parseClientTimeout(headers, config.limits);
  return typeof timeoutMs === 'object'
    ? timeoutMs
    : { context: plainContext(exchange, timeoutMs), query: query.values };
}

function ok(body: object): Reply {
  return { type: 'reply', status: 200, body };
}

function grantInJson({ id, ttlMs }: Lease): object {
  return { id: formatLeaseId(id), ttlMs };
}

function leaseInJson(lease: Lease): object {
  return { ...grantInJson(lease), remainingMs: lease.remainingMs, owner: lease.owner || undefined };
}
