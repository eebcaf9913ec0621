/** Merges the roles and tokens of a backup into a policy. Pure. */
import { authLimits } from '../../api/limits.ts';
import {
  aliasesOf,
  allRoles,
  canDefineRole,
  isBuiltIn,
  isExpired,
  rememberRevoked,
  type Policy,
  type TokenRecord,
} from '../map/policy.ts';

/**
 * Safety: a token that either side has revoked, and a secret that either side has replaced, is not valid afterwards.
 * That includes the target's bootstrap tokens, since a new cluster is often started with the settings of the old one.
 */
export function mergeSaved(policy: Policy, saved: Policy, wallMs: number): Policy {
  const [revokedHere, revokedThere] = [revokedIds(policy), revokedIds(saved)];
  const own = withoutIds(policy.tokens, revokedThere);
  const restored = withoutIds(saved.tokens, revokedHere);
  const kept = withoutSuperseded(own, restored);
  const tokens = [...kept, ...withoutIds(restored, new Set(kept.flatMap(aliasesOf)))];
  const roles = new Map([...policy.roles, ...saved.roles].map((role) => [role.name, role]));
  const merged = {
    ...policy,
    roles: [...roles.values()].toSorted((one, other) => (one.name < other.name ? -1 : 1)),
    // Filtered last, because an expired secret still supersedes the earlier ones.
    tokens: tokens.filter((token) => !isExpired(token, wallMs)),
    bootstrapped: [...new Set([...policy.bootstrapped, ...saved.bootstrapped])],
  };
  return rememberRevoked(merged, saved.revoked ?? []);
}

/** Why `merged`, the result of `mergeSaved`, must not be stored. */
export function reasonNotToMerge(policy: Policy, saved: Policy, merged: Policy): string | undefined {
  const taken = saved.roles.find(({ name }) => !canDefineRole(policy, name))?.name;
  if (taken !== undefined) {
    return `The backup defines a role named ${taken}, but tokens here have the built-in one. Revoke them first.`;
  }
  const used = new Set(saved.tokens.flatMap(({ roles }) => roles));
  if (used.has('backup') && isBuiltIn(saved, 'backup') && !isBuiltIn(policy, 'backup')) {
    return 'The backup has tokens with the built-in role backup, but this cluster defines that role. Delete it first.';
  }
  const known = new Set(allRoles(merged).map(({ name }) => name));
  if ([...used].some((role) => !known.has(role))) return 'A token in the backup has a role that does not exist.';
  const { rolesMax, tokensMax } = authLimits;
  if (merged.roles.length > rolesMax) return `A cluster may have ${rolesMax} roles. Delete some first.`;
  // A backup at the token limit must fit next to the target's bootstrap tokens.
  const counted = merged.tokens.length - policy.bootstrapped.length;
  return counted > tokensMax ? `A cluster may have ${tokensMax} tokens. Revoke some first.` : undefined;
}

function revokedIds({ tokens, bootstrapped, revoked = [] }: Policy): ReadonlySet<string> {
  const present = new Set(tokens.flatMap(aliasesOf));
  return new Set([...bootstrapped, ...revoked].filter((id) => !present.has(id)));
}

function withoutIds(tokens: readonly TokenRecord[], ids: ReadonlySet<string>): TokenRecord[] {
  return tokens.filter((token) => !aliasesOf(token).some((id) => ids.has(id)));
}

/** Omits the tokens that `others` has in a later rotation. */
function withoutSuperseded(tokens: readonly TokenRecord[], others: readonly TokenRecord[]): TokenRecord[] {
  const rotatedAt = new Map(others.flatMap((other) => aliasesOf(other).map((id) => [id, other.rotation?.at ?? 0])));
  return tokens.filter((token) =>
    aliasesOf(token).every((id) => (rotatedAt.get(id) ?? 0) <= (token.rotation?.at ?? 0)),
  );
}
