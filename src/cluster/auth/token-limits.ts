/**
 * The rate of a single token. It is stored as a role without grants that only this token has, so nodes of earlier
 * releases enforce it, and keep it when they rewrite the policy. Pure.
 */
import { idOf, isBuiltIn, isTokenId, type Policy, type RoleRecord, type TokenRecord } from '../map/policy.ts';

const limitRolePrefix = 'limit-';

export function limitRoleOf(token: TokenRecord): string {
  return limitRolePrefix + idOf(token);
}

/** The lowest rate of the token's roles. */
export function rateOf({ roles }: Policy, token: TokenRecord): number | undefined {
  const rates = roles.flatMap(({ name, rate }) => (rate !== undefined && token.roles.includes(name) ? rate : []));
  return rates.length === 0 ? undefined : Math.min(...rates);
}

/** Why setting the limit, or lifting it with null, would change more than the rate of this token. */
export function reasonNotToLimit(policy: Policy, token: TokenRecord, rate: number | null): string | undefined {
  const name = limitRoleOf(token);
  if (policy.roles.some((role) => role.name === name && hasGrants(role))) {
    return `The limit of this token is kept in the role ${name}, but that role has grants. Change or delete the role.`;
  }
  if (rate === null) return undefined;
  if (policy.tokens.some((other) => other !== token && other.roles.includes(name))) {
    return `The limit of this token is kept in the role ${name}, but another token has that role. Delete the role first.`;
  }
  // Safety: nodes deny leases only while `backup` is a token's sole role, which deleting its other roles can make it.
  if (token.roles.includes('backup') && isBuiltIn(policy, 'backup')) {
    return 'A token with the backup role cannot have a limit of its own. Revoke it, or limit another of its roles.';
  }
  return undefined;
}

/** Drops the limits that were lifted, or whose token is gone. Returns the same object if there are none. */
export function withoutUnusedLimits(policy: Policy): Policy {
  const used = new Set(policy.tokens.flatMap(({ roles }) => roles));
  const roles = policy.roles.filter((role) => used.has(role.name) || !isLimit(role));
  return roles.length === policy.roles.length ? policy : { ...policy, roles };
}

function isLimit(role: RoleRecord): boolean {
  return (
    role.name.startsWith(limitRolePrefix) && isTokenId(role.name.slice(limitRolePrefix.length)) && !hasGrants(role)
  );
}

function hasGrants({ read, write }: RoleRecord): boolean {
  return read.length + write.length > 0;
}
