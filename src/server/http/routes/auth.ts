/** `/v1/auth`: roles, tokens, the caller's own grants, and enabling authentication. */
import { isUtf8 } from 'node:buffer';
import type { GrantsBody, RoleBody, TokenBody } from '../../../api/auth-schemas.ts';
import { authLimits } from '../../../api/limits.ts';
import type { RequestBodies } from '../../../api/schemas.ts';
import { explainDuration, parseTtl, ttlHelp } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { redactTokens } from '../../../base/tokens.ts';
import type { AuthCall, AuthStatus, Grants, Role, Token } from '../../service/auth/auth-service.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { checked, type CheckedBody } from '../checked-body.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseJson, readJsonBytes } from '../parse/json-body.ts';
import { parseQuery, parseSwitch, parseTimeout } from '../parse/key-options.ts';
import { percentDecode, splitTarget } from '../parse/target.ts';
import type { Exchange } from '../server/exchange.ts';
import { reading, type Route } from './route.ts';

interface AuthRequest {
  readonly auth: HttpContext['auth'];
  readonly call: AuthCall;
  readonly method: string;
  /** The role name or token id in the path. */
  readonly name: string;
  readonly body: Buffer;
  readonly force: boolean;
}

type Reply = { readonly type: 'reply'; readonly status: number; readonly body: CheckedBody } | Failure;

export const authRoutes: readonly Route[] = [
  route('/v1/auth', 'monitor', reading, async ({ auth, call }) => reply(await auth.status(call), statusBody)),
  route('/v1/auth/self', 'token', reading, self),
  route('/v1/auth/enable', 'admin', ['POST'], enable),
  route('/v1/auth/roles', 'admin', reading, async ({ auth, call }) =>
    reply(await auth.roles(call), (roles) => checked('roles', { roles: roles.map(roleInJson) })),
  ),
  route('/v1/auth/roles/', 'admin', [...reading, 'PUT', 'DELETE'], oneRole),
  route('/v1/auth/tokens', 'admin', [...reading, 'POST'], tokens),
  route('/v1/auth/tokens/{id}/rotate', 'admin', ['POST'], rotateToken),
  route('/v1/auth/tokens/', 'admin', [...reading, 'DELETE'], oneToken),
];

async function self({ auth, call }: AuthRequest): Promise<Reply> {
  return reply(await auth.self(call), ({ token, required, ...grants }) => {
    const anonymous = { id: null, name: 'anonymous', roles: ['admin'], expiresAt: undefined };
    const { id, name, roles, expiresAt } = token === undefined ? anonymous : tokenInJson(token);
    return checked('self', { id, name, roles, expiresAt, ...grantsInJson(grants), required });
  });
}

async function enable({ auth, call, body }: AuthRequest): Promise<Reply> {
  const json = parseJson('enableAuth', body.length === 0 ? Buffer.from('{}') : body);
  if (json.type === 'failure') return json;
  return reply(await auth.enable({ insecure: json.value.insecure === true }, call), statusBody);
}

async function oneRole({ auth, call, method, name, body }: AuthRequest): Promise<Reply> {
  if (method === 'DELETE')
    return reply(await auth.deleteRole(name, call), () => checked('deletedRole', { name, deleted: true }));
  if (method !== 'PUT') return reply(await auth.role(name, call), roleBody);
  const json = parseJson('putRole', body);
  if (json.type === 'failure') return json;
  const [read, write] = [parsePrefixes(json.value, 'read'), parsePrefixes(json.value, 'write')];
  if (!Array.isArray(read)) return read;
  if (!Array.isArray(write)) return write;
  const role = await auth.putRole(name, { read, write, rate: json.value.rate }, call);
  return reply(role, roleBody, !isRefusal(role) && role.created ? 201 : 200);
}

async function tokens({ auth, call, method, body }: AuthRequest): Promise<Reply> {
  if (method !== 'POST')
    return reply(await auth.tokens(call), (all) => checked('tokens', { tokens: all.map(tokenInJson) }));
  const json = parseJson('createToken', body);
  if (json.type === 'failure') return json;
  const { name, roles, ttl } = json.value;
  const ttlMs = ttl === undefined ? 0 : parseDuration('ttl', ttl);
  if (typeof ttlMs !== 'number') return ttlMs;
  const created = await auth.createToken({ name, roles, ttlMs }, call);
  return reply(created, createdTokenBody, 201);
}

async function rotateToken({ auth, call, name: id, body }: AuthRequest): Promise<Reply> {
  const json = parseJson('rotateToken', body.length === 0 ? Buffer.from('{}') : body);
  if (json.type === 'failure') return json;
  const { ttl, overlap = `${authLimits.overlapMsDefault}ms` } = json.value;
  const ttlMs = ttl === undefined ? undefined : parseDuration('ttl', ttl);
  if (typeof ttlMs === 'object') return ttlMs;
  const isZero = /^0(?:ms|[smhdw])?$/.test(String(overlap));
  const overlapMs = isZero ? 0 : parseDuration('overlap', overlap, `${ttlHelp} Use 0 for no overlap.`);
  if (typeof overlapMs !== 'number') return overlapMs;
  const rotated = await auth.rotateToken(id, { ttlMs, overlapMs }, call);
  return reply(rotated, createdTokenBody);
}

function parseDuration(field: string, value: string | number, help = ttlHelp): number | Failure {
  return parseTtl(String(value)) ?? failure('invalid_ttl', explainDuration(field, redactTokens(String(value)), help));
}

async function oneToken({ auth, call, method, name: id, force }: AuthRequest): Promise<Reply> {
  if (method !== 'DELETE') return reply(await auth.token(id, call), (token) => checked('token', tokenInJson(token)));
  return reply(await auth.revokeToken({ id, force }, call), () => checked('deletedToken', { id, deleted: true }));
}

function route(
  path: string,
  access: Route['access'],
  methods: readonly string[],
  serve: (request: AuthRequest) => Promise<Reply>,
): Route {
  return {
    path,
    access,
    methods,
    operation: 'auth',
    serve: async (context, exchange, variable, memory) => {
      const takesForce = path === '/v1/auth/tokens/' && exchange.request.method === 'DELETE';
      const request = await readRequest(context, exchange, { variable, memory, takesForce });
      const result = 'type' in request ? request : await serve(request);
      if (result.type === 'aborted') exchange.abandon();
      else if (result.type === 'failure') exchange.problem(result);
      else exchange.json(result.status, result.body);
    },
  };
}

async function readRequest(
  { auth, admin, config: { limits } }: HttpContext,
  exchange: Exchange,
  route: { readonly variable: string; readonly memory: RequestMemory; readonly takesForce: boolean },
): Promise<AuthRequest | Failure | { readonly type: 'aborted' }> {
  const { method = '', url = '', headers } = exchange.request;
  const query = parseQuery(splitTarget(url).query);
  if (query.type === 'failure') return query;
  const unknown = [...query.values.keys()].find((name) => name !== 'force' || !route.takesForce);
  if (unknown !== undefined) return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}.`);
  const force = parseSwitch(query.values, 'force');
  if (typeof force !== 'boolean') return force;
  const timeoutMs = parseTimeout(headers, limits);
  if (typeof timeoutMs !== 'number') return timeoutMs;
  const read = method === 'PUT' || method === 'POST' ? await readJsonBytes(exchange, limits, route.memory) : undefined;
  if (read !== undefined && read.type !== 'body') return read;
  const call = { principal: exchange.principal, deadlineAt: admin.nowMs() + timeoutMs };
  const name = percentDecode(route.variable)?.toString() ?? '';
  return { auth, call, method, name, force, body: read?.bytes ?? Buffer.alloc(0) };
}

function reply<Result extends object>(
  result: Result | Refusal,
  render: (result: Result) => CheckedBody,
  status = 200,
): Reply {
  return isRefusal(result) ? refusalFailure(result) : { type: 'reply', status, body: render(result) };
}

/** A prefix must arrive exactly: a lenient decoding could grant other keys than the ones meant. */
function parsePrefixes(body: RequestBodies['putRole'], kind: 'read' | 'write'): Buffer[] | Failure {
  const texts = body[kind] ?? [];
  const encoded = body[`${kind}Base64`] ?? [];
  if (texts.some((text) => Buffer.from(text).toString() !== text)) {
    return failure('invalid_request', `${kind} contains an unpaired surrogate. Use ${kind}Base64 for binary prefixes.`);
  }
  if (encoded.some((text) => Buffer.from(text, 'base64').toString('base64') !== text)) {
    return failure('invalid_request', `${kind}Base64 must hold standard base64 with padding (RFC 4648, section 4).`);
  }
  return [...texts.map((text) => Buffer.from(text)), ...encoded.map((text) => Buffer.from(text, 'base64'))];
}

function grantsInJson({ read, write }: Grants): GrantsBody {
  const texts = (prefixes: Grants['read']): string[] => prefixes.filter(isUtf8).map((one) => asBuffer(one).toString());
  const [readBase64 = [], writeBase64 = []] = [read, write].map((prefixes) =>
    prefixes.filter((one) => !isUtf8(one)).map((one) => asBuffer(one).toString('base64')),
  );
  return {
    read: texts(read),
    write: texts(write),
    ...(readBase64.length > 0 && { readBase64 }),
    ...(writeBase64.length > 0 && { writeBase64 }),
  };
}

function statusBody(status: AuthStatus): CheckedBody {
  return checked('authStatus', status);
}

function roleBody(role: Role): CheckedBody {
  return checked('role', roleInJson(role));
}

function createdTokenBody(token: Token & { readonly secret: string }): CheckedBody {
  return checked('createdToken', { ...tokenInJson(token), token: token.secret });
}

function roleInJson(role: Role): RoleBody {
  return { name: role.name, builtIn: role.builtIn, ...grantsInJson(role), ...(role.rate && { rate: role.rate }) };
}

function tokenInJson({ id, name, roles, createdAt, expiresAt, rotation }: Token): TokenBody {
  const iso = (wallMs: number): string => new Date(wallMs).toISOString();
  return {
    ...{ id, name, roles, createdAt: iso(createdAt) },
    ...(expiresAt !== 0 && { expiresAt: iso(expiresAt) }),
    ...(rotation && { rotatedAt: iso(rotation.at), overlapEndsAt: iso(rotation.overlapEndsAt) }),
  };
}
