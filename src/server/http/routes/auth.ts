/** `/v1/auth`: roles, tokens, the caller's own grants, and enabling authentication. */
import { isUtf8 } from 'node:buffer';
import type { GrantsBody, RoleBody, TokenBody } from '../../../api/auth-schemas.ts';
import { authLimits } from '../../../api/limits.ts';
import type { RequestBodies } from '../../../api/schemas.ts';
import { explainDuration, parseTtl, parseWait, ttlHelp } from '../../../api/ttl.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { redactTokens } from '../../../api/tokens.ts';
import type { Grants, AuthRole, RoleCondition, AuthToken } from '../../service/auth/auth-service.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { flag } from '../parse/query.ts';
import { percentDecode } from '../parse/target.ts';
import { endpoint, json, route, type Reply, type Request } from './endpoint.ts';

const timed = { timed: true } as const;
const onExisting = { ...timed, needsTarget: true } as const;

const getStatus = endpoint(timed, async (request) => json('authStatus', await request.auth.status(request)));

const getSelf = endpoint(timed, async (request) => {
  const self = await request.auth.self(request);
  if (isRefusal(self)) return self;
  const anonymous = { id: null, name: 'anonymous', roles: ['admin'], expiresAt: undefined };
  const { id, name, roles, expiresAt } = self.token === undefined ? anonymous : tokenInJson(self.token);
  return json('self', { id, name, roles, expiresAt, ...grantsInJson(self), required: self.required });
});

const enable = endpoint({ ...timed, body: 'enableAuth', mayBeEmpty: true }, async (request) =>
  json('authStatus', await request.auth.enable({ insecure: request.body.insecure === true }, request)),
);

const listRoles = endpoint(timed, async (request) => {
  const roles = await request.auth.roles(request);
  return isRefusal(roles) ? roles : json('roles', { roles: roles.map(roleInJson) });
});

const getRole = endpoint(timed, async (request) => {
  const role = await request.auth.role(nameOf(request), request);
  return isRefusal(role) ? role : json('role', roleInJson(role), { headers: ['ETag', role.etag] });
});

const putRole = endpoint({ ...timed, body: 'putRole', conditional: true }, async (request) => {
  const { auth, body } = request;
  const [read, write] = [parsePrefixes(body, 'read'), parsePrefixes(body, 'write')];
  if (isFailure(read)) return read;
  if (isFailure(write)) return write;
  const condition = parseCondition(request);
  if (isFailure(condition)) return condition;
  const role = await auth.putRole(nameOf(request), { read, write, rate: body.rate }, request, condition);
  if (isRefusal(role)) return role;
  return json('role', roleInJson(role), { status: role.created ? 201 : 200, headers: ['ETag', role.etag] });
});

const deleteRole = endpoint(onExisting, async (request) => {
  const name = nameOf(request);
  const deleted = await request.auth.deleteRole(name, request);
  return isRefusal(deleted) ? deleted : json('deletedRole', { name, deleted: true });
});

const listTokens = endpoint(timed, async (request) => {
  const tokens = await request.auth.tokens(request);
  return isRefusal(tokens) ? tokens : json('tokens', { tokens: tokens.map(tokenWithRate) });
});

const getToken = endpoint(timed, async (request) => {
  const token = await request.auth.token(nameOf(request), request);
  return isRefusal(token) ? token : json('token', tokenWithRate(token));
});

const createToken = endpoint({ ...timed, body: 'createToken' }, async (request) => {
  const { name, roles, ttl } = request.body;
  const ttlMs = ttl === undefined ? 0 : parseDuration('ttl', ttl);
  if (isFailure(ttlMs)) return ttlMs;
  return withSecret(await request.auth.createToken({ name, roles, ttlMs }, request), 201);
});

const rotateToken = endpoint({ ...onExisting, body: 'rotateToken', mayBeEmpty: true }, async (request) => {
  const { ttl, overlap = `${authLimits.overlapMsDefault}ms` } = request.body;
  const ttlMs = ttl === undefined ? undefined : parseDuration('ttl', ttl);
  if (isFailure(ttlMs)) return ttlMs;
  const isZero = parseWait(String(overlap)) === 0;
  const overlapMs = isZero ? 0 : parseDuration('overlap', overlap, `${ttlHelp} Use 0 for no overlap.`);
  if (isFailure(overlapMs)) return overlapMs;
  return withSecret(await request.auth.rotateToken(nameOf(request), { ttlMs, overlapMs }, request), 200);
});

const revokeToken = endpoint({ ...onExisting, query: { force: flag } }, async (request) => {
  const id = nameOf(request);
  const revoked = await request.auth.revokeToken({ id, force: request.query.force }, request);
  return isRefusal(revoked) ? revoked : json('deletedToken', { id, deleted: true });
});

const limitToken = endpoint({ ...onExisting, body: 'limitToken' }, async (request) =>
  limited(await request.auth.limitToken(nameOf(request), request.body.rate, request)),
);

const liftLimit = endpoint(onExisting, async (request) =>
  limited(await request.auth.limitToken(nameOf(request), null, request)),
);

export const authRoutes = [
  route('/v1/auth', 'monitor', 'auth', { GET: getStatus }),
  route('/v1/auth/self', 'token', 'auth', { GET: getSelf }),
  route('/v1/auth/enable', 'admin', 'auth', { POST: enable }),
  route('/v1/auth/roles', 'admin', 'auth', { GET: listRoles }),
  route('/v1/auth/roles/', 'admin', 'auth', { GET: getRole, PUT: putRole, DELETE: deleteRole }),
  route('/v1/auth/tokens', 'admin', 'auth', { GET: listTokens, POST: createToken }),
  route('/v1/auth/tokens/{id}/rotate', 'admin', 'auth', { POST: rotateToken }),
  route('/v1/auth/tokens/', 'admin', 'auth', { GET: getToken, DELETE: revokeToken }),
  route('/v1/auth/limits/', 'admin', 'auth', { PUT: limitToken, DELETE: liftLimit }),
];

/** The role name or token id in the path. */
function nameOf({ variable }: Request): string {
  return percentDecode(variable)?.toString() ?? '';
}

function parseCondition({ exchange }: Request): RoleCondition | Failure {
  const { 'if-match': match, 'if-none-match': noneMatch } = exchange.request.headers;
  if (match === undefined && noneMatch === undefined) return {};
  if (match === undefined && noneMatch === '*') return { exists: false };
  if (match === '*' && noneMatch === undefined) return { exists: true };
  if (match !== undefined && /^"[^"]*"$/.test(match) && noneMatch === undefined)
    return { exists: true, replaces: match };
  return failure(
    'invalid_request',
    'For a role, send either If-Match with * or one ETag in quotes, or If-None-Match: *.',
  );
}

function parseDuration(field: string, value: string | number, help = ttlHelp): number | Failure {
  return parseTtl(String(value)) ?? failure('invalid_ttl', explainDuration(field, redactTokens(String(value)), help));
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

function withSecret(token: (AuthToken & { readonly secret: string }) | Refusal, status: number): Reply {
  return isRefusal(token) ? token : json('createdToken', { ...tokenInJson(token), token: token.secret }, { status });
}

function limited(token: (AuthToken & { readonly enforced: boolean }) | Refusal): Reply {
  return isRefusal(token) ? token : json('limitedToken', { ...tokenWithRate(token), enforced: token.enforced });
}

function roleInJson(role: AuthRole): RoleBody {
  return { name: role.name, builtIn: role.builtIn, ...grantsInJson(role), ...(role.rate && { rate: role.rate }) };
}

function tokenWithRate(token: AuthToken): TokenBody {
  return { ...tokenInJson(token), ...(token.rate && { rate: token.rate }) };
}

function tokenInJson({ id, name, roles, createdAt, expiresAt, rotation }: AuthToken): Omit<TokenBody, 'rate'> {
  const iso = (wallMs: number): string => new Date(wallMs).toISOString();
  return {
    ...{ id, name, roles, createdAt: iso(createdAt) },
    ...(expiresAt !== 0 && { expiresAt: iso(expiresAt) }),
    ...(rotation && { rotatedAt: iso(rotation.at), overlapEndsAt: iso(rotation.overlapEndsAt) }),
  };
}
