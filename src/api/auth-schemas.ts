/** The bodies of the /v1/auth routes, as JSON schemas and as types. */
import { authLimits } from './limits.ts';
import { base64, list, name, object, text, time, type JsonSchema } from './schema-parts.ts';

/** Key prefixes. The empty prefix covers all keys. Responses use the `Base64` lists for bytes that are not UTF-8. */
export interface GrantsBody {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly readBase64?: readonly string[];
  readonly writeBase64?: readonly string[];
}

/** The request of `PUT /v1/auth/roles/{name}`, which responds with a `RoleBody`: 201 if it is new, else 200. */
export interface PutRoleBody extends Partial<GrantsBody> {
  /** Operations per second, for each token on each node. Without it there is no limit. */
  readonly rate?: number;
}

export interface RoleBody extends GrantsBody {
  readonly name: string;
  /** `admin`, `monitor`, `join` and `backup` cannot be changed or deleted. */
  readonly builtIn: boolean;
  readonly rate?: number;
}

/** The request of `POST /v1/auth/tokens`, which responds with 201 and a `CreatedTokenBody`. */
export interface CreateTokenBody {
  readonly name: string;
  readonly roles: readonly string[];
  /** A duration such as `30d`, or seconds. Without it the token does not expire. */
  readonly ttl?: string | number;
}

/** The request of `POST /v1/auth/tokens/{id}/rotate`, which may also have no body. It responds with a `CreatedTokenBody`. */
export interface RotateTokenBody {
  /** The lifetime of the new secret. Default: that of the secret which it replaces. */
  readonly ttl?: string | number;
  /** How much longer the earlier secrets work: a duration, or 0. Default: one hour. */
  readonly overlap?: string | number;
}

/** `DELETE /v1/auth/tokens/{id}` needs `?force=true` for the last admin token. */
export interface TokenBody {
  readonly id: string;
  readonly name: string;
  readonly roles: readonly string[];
  readonly createdAt: string;
  readonly expiresAt?: string;
  readonly rotatedAt?: string;
  /** When the last of the secrets that were replaced stops working. Present with `rotatedAt`. */
  readonly overlapEndsAt?: string;
}

export interface CreatedTokenBody extends TokenBody {
  /** The secret. It is not stored and cannot be shown again. */
  readonly token: string;
}

/** The response of `GET /v1/auth/self`. Without a token, on a node that requires none, `id` is null. */
export interface SelfBody extends GrantsBody {
  readonly id: string | null;
  readonly name: string;
  readonly roles: readonly string[];
  readonly expiresAt?: string;
  /** Whether the responding node requires tokens. */
  readonly required: boolean;
}

/** The request of `POST /v1/auth/enable`, which may also have no body. It responds with an `AuthStatusBody`. */
export interface EnableAuthBody {
  /** Enables authentication although a member accepts plaintext. */
  readonly insecure?: boolean;
}

/** The response of `GET /v1/auth`. */
export interface AuthStatusBody {
  /** `enabling`: some members require tokens, and the others will as soon as they are reachable. */
  readonly state: 'disabled' | 'enabling' | 'enabled';
  /** `required` is null for an unreachable member. */
  readonly nodes: readonly {
    readonly nodeId: string;
    readonly reachable: boolean;
    readonly required: boolean | null;
  }[];
  /** Why authentication cannot be enabled now. */
  readonly blockers: readonly string[];
  /** Where members accept plaintext. Enabling then needs `insecure`. */
  readonly warnings: readonly string[];
}

const flag: JsonSchema = { type: 'boolean' };
const grants = { read: list(text), write: list(text) };
const binaryGrants = { readBase64: list(base64), writeBase64: list(base64) };
const tokenFields = { id: name, name, roles: list(name), createdAt: time };
const rate: JsonSchema = { type: 'integer', minimum: 1, maximum: 1_000_000_000 };
const role = object({ name, builtIn: flag, ...grants }, { ...binaryGrants, rate });
const tokenTimes = { expiresAt: time, rotatedAt: time, overlapEndsAt: time };
const token = object(tokenFields, tokenTimes);

export const authSchemas = {
  role,
  roles: object({ roles: list(role) }),
  deletedRole: object({ name, deleted: { const: true } }),
  token,
  tokens: object({ tokens: list(token) }),
  createdToken: object({ ...tokenFields, token: name }, tokenTimes),
  deletedToken: object({ id: name, deleted: { const: true } }),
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
} as const satisfies Record<string, JsonSchema>;

export interface AuthRequestBodies {
  readonly putRole: PutRoleBody;
  readonly createToken: CreateTokenBody;
  readonly rotateToken: RotateTokenBody;
  readonly enableAuth: EnableAuthBody;
}

const prefixes: JsonSchema = { ...list(text), maxItems: authLimits.prefixesPerRoleMax };

export const authRequestSchemas = {
  putRole: object({}, { read: prefixes, write: prefixes, readBase64: prefixes, writeBase64: prefixes, rate }),
  createToken: object(
    {
      name: { ...name, maxLength: authLimits.tokenNameCharactersMax },
      roles: { ...list(name), minItems: 1, maxItems: authLimits.rolesPerTokenMax },
    },
    { ttl: { type: ['string', 'number'] } },
  ),
  rotateToken: object({}, { ttl: { type: ['string', 'number'] }, overlap: { type: ['string', 'number'] } }),
  enableAuth: object({}, { insecure: flag }),
} as const satisfies Record<keyof AuthRequestBodies, JsonSchema>;
