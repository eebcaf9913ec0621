/** The roles and tokens of a cluster. They form one record of the metadata group, so every change is atomic. */
import { tokenIdOf } from '../../base/tokens.ts';
import { fieldsOf, isCount } from '../../rpc/shapes.ts';

/** `enabling`: members require tokens as they learn of it, and not all are known to have. It never goes back. */
export type AuthState = 'disabled' | 'enabling' | 'enabled';

export interface Policy {
  readonly state: AuthState;
  readonly roles: readonly RoleRecord[];
  readonly tokens: readonly TokenRecord[];
  /** The id of every token that was ever stored from a node's settings. None of them is stored again. */
  readonly bootstrapped: readonly string[];
}

/** The prefixes are in base64. */
export interface RoleRecord {
  readonly name: string;
  readonly read: readonly string[];
  readonly write: readonly string[];
}

/** Times are wall time in ms since 1970. */
export interface TokenRecord {
  readonly hash: string;
  readonly name: string;
  readonly roles: readonly string[];
  readonly createdAt: number;
  /** 0 if it never expires. */
  readonly expiresAt: number;
}

export const emptyPolicy: Policy = { state: 'disabled', roles: [], tokens: [], bootstrapped: [] };

export const builtInRoles: readonly RoleRecord[] = [
  { name: 'admin', read: [''], write: [''] },
  { name: 'monitor', read: [], write: [] },
  { name: 'join', read: [], write: [] },
];

export function isBuiltIn(role: string): boolean {
  return builtInRoles.some(({ name }) => name === role);
}

export function allRoles({ roles }: Policy): readonly RoleRecord[] {
  return [...builtInRoles, ...roles];
}

export function findToken({ tokens }: Policy, id: string): TokenRecord | undefined {
  return tokens.find(({ hash }) => tokenIdOf(hash) === id);
}

export function isExpired({ expiresAt }: TokenRecord, wallMs: number): boolean {
  return expiresAt !== 0 && expiresAt <= wallMs;
}

export function isLiveAdmin(token: TokenRecord, wallMs: number): boolean {
  return token.roles.includes('admin') && !isExpired(token, wallMs);
}

/** Like the other decoders here, returns undefined for a malformed value. */
export function decodePolicy(value: unknown): Policy | undefined {
  const fields = fieldsOf(value);
  const { state, bootstrapped } = fields;
  const roles = decodeAll(fields['roles'], decodeRole);
  const tokens = decodeAll(fields['tokens'], decodeToken);
  if (state !== 'disabled' && state !== 'enabling' && state !== 'enabled') return undefined;
  return roles && tokens && areTexts(bootstrapped) ? { state, roles, tokens, bootstrapped } : undefined;
}

export function decodeRole(value: unknown): RoleRecord | undefined {
  const { name, read, write } = fieldsOf(value);
  return typeof name === 'string' && areTexts(read) && areTexts(write) ? { name, read, write } : undefined;
}

export function decodeToken(value: unknown): TokenRecord | undefined {
  const { hash, name, roles, createdAt, expiresAt } = fieldsOf(value);
  if (!isHash(hash) || typeof name !== 'string' || !areTexts(roles)) return undefined;
  return isCount(createdAt) && isCount(expiresAt) ? { hash, name, roles, createdAt, expiresAt } : undefined;
}

export function isHash(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{64}$/.test(value);
}

export function areTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

function decodeAll<Item>(list: unknown, decode: (value: unknown) => Item | undefined): readonly Item[] | undefined {
  if (!Array.isArray(list)) return undefined;
  const items = list.map(decode);
  return items.every((item) => item !== undefined) ? items : undefined;
}
