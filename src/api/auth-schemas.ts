/** The bodies of the /v1/auth routes, as JSON schemas and as types. */
import { authLimits } from './limits.ts';
import { base64, duration, flag, list, name, object, text, time } from './schema-parts.ts';
import type { InferJson } from './schema-types.ts';

export type RoleBody = InferJson<typeof role>;
export type TokenBody = InferJson<typeof token>;
export type CreatedTokenBody = InferJson<typeof authSchemas.createdToken>;
export type SelfBody = InferJson<typeof authSchemas.self>;
export type GrantsBody = Pick<RoleBody, keyof typeof grants | keyof typeof binaryGrants>;

/** Key prefixes. The empty prefix covers all keys. Responses use the `Base64` lists for bytes that are not UTF-8. */
const grants = { read: list(text), write: list(text) };
const binaryGrants = { readBase64: list(base64), writeBase64: list(base64) };
const tokenFields = { id: name, name, roles: list(name), createdAt: time };
/** Operations per second, for each token on each node. Without it there is no limit. */
const rate = { type: 'integer', minimum: 1, maximum: 1_000_000_000 } as const;
const role = object({ name, builtIn: flag, ...grants }, { ...binaryGrants, rate });
/** `overlapEndsAt` is when the last replaced secret stops working. It is present with `rotatedAt`. */
const tokenTimes = { expiresAt: time, rotatedAt: time, overlapEndsAt: time };
/** `rate` is the lowest rate of the token's roles, which include its own limit. */
const token = object(tokenFields, { ...tokenTimes, rate });

export const authSchemas = {
  role,
  roles: object({ roles: list(role) }),
  deletedRole: object({ name, deleted: { const: true } }),
  token,
  tokens: object({ tokens: list(token) }),
  createdToken: object({ ...tokenFields, token: name }, tokenTimes),
  /** `enforced` is false if the node requires no tokens, and so ignores rates. */
  limitedToken: object({ ...tokenFields, enforced: flag }, { ...tokenTimes, rate }),
  deletedToken: object({ id: name, deleted: { const: true } }),
  /** `id` is null for a request without a token, on a node that requires none. */
  self: object(
    { id: { type: ['string', 'null'] }, name, roles: list(name), ...grants, required: flag },
    { ...binaryGrants, expiresAt: time },
  ),
  authStatus: object({
    state: { enum: ['disabled', 'enabling', 'enabled'] },
    nodes: list(object({ nodeId: name, reachable: flag, required: { type: ['boolean', 'null'] } })),
    blockers: list(text),
    warnings: list(text),
  }),
};

const prefixes = { ...list(text), maxItems: authLimits.prefixesPerRoleMax } as const;

export const authRequestSchemas = {
  putRole: object({}, { read: prefixes, write: prefixes, readBase64: prefixes, writeBase64: prefixes, rate }),
  createToken: object(
    {
      name: { ...name, maxLength: authLimits.tokenNameCharactersMax },
      roles: { ...list(name), minItems: 1, maxItems: authLimits.rolesPerTokenMax },
    },
    { ttl: duration },
  ),
  rotateToken: object({}, { ttl: duration, overlap: duration }),
  limitToken: object({ rate }),
  enableAuth: object({}, { insecure: flag }),
};
