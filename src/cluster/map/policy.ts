/** The roles and tokens of a cluster. They form one record of the metadata group, so every change is atomic. */
import { tokenIdOf } from '../../api/tokens.ts';
import { decodeAll, fieldsOf, isCount } from '../../base/shapes.ts';

/** `enabling`: members require tokens as they learn of it, but some may not have yet. The state never reverts. */
export type AuthState = 'disabled' | 'enabling' | 'enabled';

export interface Policy {
  readonly state: AuthState;
  readonly roles: readonly RoleRecord[];
  readonly tokens: readonly TokenRecord[];
  /** The id of every token that was ever stored from a node's settings. None of them is stored again. */
  readonly bootstrapped: readonly string[];
  /** The ids of the tokens that were revoked last, so that a restore does not revive them. From feature level 3. */
  readonly revoked?: readonly string[];
}

/** The prefixes are in base64. */
export interface RoleRecord {
  readonly name: string;
  readonly read: readonly string[];
  readonly write: readonly string[];
  /** Operations per second, for each token on each node. From feature level 3. */
  readonly rate?: number;
}

/** Times are wall time in ms since 1970. `hash` and `expiresAt` belong to the newest secret. */
export interface TokenRecord extends Secret {
  readonly name: string;
  readonly roles: readonly string[];
  readonly createdAt: number;
  /** Absent until the first rotation. From feature level 3. */
  readonly rotation?: Rotation;
}

export interface Secret {
  readonly hash: string;
  /** 0 if it never expires. */
  readonly expiresAt: number;
}

export interface Rotation {
  /** The id that the first secret gave the token. */
  readonly id: string;
  readonly at: number;
  /** The replaced secrets that were still valid at that time. None outlasts the newest. */
  readonly previous: readonly Secret[];
}

export const emptyPolicy: Policy = { state: 'disabled', roles: [], tokens: [], bootstrapped: [] };

const reservedRoles: readonly RoleRecord[] = [
  { name: 'admin', read: [''], write: [''] },
  { name: 'monitor', read: [], write: [] },
  { name: 'join', read: [], write: [] },
];

const backupRole: RoleRecord = { name: 'backup', read: [], write: [] };

/** Earlier releases let users name a role `backup`. Such a role takes the place of the built-in one. */
function builtInRoles({ roles }: Policy): readonly RoleRecord[] {
  return roles.some(({ name }) => name === backupRole.name) ? reservedRoles : [...reservedRoles, backupRole];
}

export function isBuiltIn(policy: Policy, role: string): boolean {
  return builtInRoles(policy).some(({ name }) => name === role);
}

/** Safety: a token's role never changes between the built-in `backup` and a user's, which grant different things. */
export function canDefineRole(policy: Policy, name: string): boolean {
  if (!isBuiltIn(policy, name)) return true;
  return name === backupRole.name && !policy.tokens.some(({ roles }) => roles.includes(name));
}

export function allRoles(policy: Policy): readonly RoleRecord[] {
  return [...builtInRoles(policy), ...policy.roles];
}

export function idOf({ hash, rotation }: TokenRecord): string {
  return rotation?.id ?? tokenIdOf(hash);
}

export function secretsOf(token: TokenRecord): readonly Secret[] {
  return [token, ...(token.rotation?.previous ?? [])];
}

/** Maps the hash of each secret to its token, with the expiry of that secret. */
export function indexBySecret(tokens: readonly TokenRecord[]): Map<string, TokenRecord> {
  return new Map(
    tokens.flatMap((token) => secretsOf(token).map(({ hash, expiresAt }) => [hash, { ...token, expiresAt }])),
  );
}

/** The token's id, and the id that each of its secrets would have as a token of its own, such as a bootstrap token. */
export function aliasesOf(token: TokenRecord): readonly string[] {
  return [idOf(token), ...secretsOf(token).map(({ hash }) => tokenIdOf(hash))];
}

export function findToken({ tokens }: Policy, id: string): TokenRecord | undefined {
  return tokens.find((token) => aliasesOf(token).includes(id));
}

export function isExpired({ expiresAt }: Secret, wallMs: number): boolean {
  return expiresAt !== 0 && expiresAt <= wallMs;
}

const revokedMax = 2000;

export function rememberRevoked(policy: Policy, ids: readonly string[]): Policy {
  return { ...policy, revoked: [...new Set([...(policy.revoked ?? []), ...ids])].slice(-revokedMax) };
}

export function isLiveAdmin(token: TokenRecord, wallMs: number): boolean {
  return token.roles.includes('admin') && !isExpired(token, wallMs);
}

/** Like the other decoders here, returns undefined for a malformed value. */
export function decodePolicy(value: unknown): Policy | undefined {
  const fields = fieldsOf(value);
  const { state, bootstrapped, revoked } = fields;
  const roles = decodeAll(fields['roles'], decodeRole);
  const tokens = decodeAll(fields['tokens'], decodeToken);
  if (state !== 'disabled' && state !== 'enabling' && state !== 'enabled') return undefined;
  if (roles === undefined || tokens === undefined || !areTexts(bootstrapped)) return undefined;
  const policy: Policy = { state, roles, tokens, bootstrapped };
  if (revoked === undefined) return policy;
  return areTexts(revoked) ? { ...policy, revoked } : undefined;
}

export function decodeRole(value: unknown): RoleRecord | undefined {
  const { name, read, write, rate } = fieldsOf(value);
  if (typeof name !== 'string' || !areTexts(read) || !areTexts(write)) return undefined;
  if (rate === undefined) return { name, read, write };
  return isCount(rate) && rate > 0 ? { name, read, write, rate } : undefined;
}

export function decodeToken(value: unknown): TokenRecord | undefined {
  const { hash, name, roles, createdAt, expiresAt, rotation } = fieldsOf(value);
  if (!isHash(hash) || typeof name !== 'string' || !areTexts(roles)) return undefined;
  if (!isCount(createdAt) || !isCount(expiresAt)) return undefined;
  const token = { hash, name, roles, createdAt, expiresAt };
  if (rotation === undefined) return token;
  const decoded = decodeRotation(rotation);
  return decoded && { ...token, rotation: decoded };
}

function decodeRotation(value: unknown): Rotation | undefined {
  const fields = fieldsOf(value);
  const { id, at } = fields;
  const previous = decodeAll(fields['previous'], decodeSecret);
  return isTokenId(id) && isCount(at) && previous !== undefined ? { id, at, previous } : undefined;
}

function decodeSecret(value: unknown): Secret | undefined {
  const { hash, expiresAt } = fieldsOf(value);
  return isHash(hash) && isCount(expiresAt) ? { hash, expiresAt } : undefined;
}

export function isTokenId(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{16}$/.test(value);
}

export function isHash(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{64}$/.test(value);
}

function areTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
