/** What restoring a backup's roles and tokens does to a policy. */
import type { Feature } from '../../../base/feature-levels.ts';
import { restoreSaved, type PolicyChange } from '../../../cluster/auth/policy-changes.ts';
import {
  idOf,
  indexBySecret,
  isBuiltIn,
  isExpired,
  type Policy,
  type TokenRecord,
} from '../../../cluster/map/policy.ts';
import type { Principal } from '../access.ts';
import { refusal, type Refusal } from '../refusal.ts';

export interface RestorePlan {
  readonly merged: Policy;
  readonly added: readonly TokenRecord[];
  /** The target's tokens whose secret the source had revoked or replaced. */
  readonly ended: readonly TokenRecord[];
}

interface Step {
  readonly change: PolicyChange;
  readonly audited: { readonly action: string; readonly target: string; readonly [detail: string]: unknown };
}

export function planOf(policy: Policy, saved: Policy, wallMs: number): RestorePlan | Refusal {
  const changed = restoreSaved(policy, saved, wallMs);
  if (changed.type === 'refused') return refusal(changed.code, changed.detail);
  const merged = changed.policy;
  const [before, after] = [indexBySecret(policy.tokens), indexBySecret(merged.tokens)];
  const works = (token: TokenRecord | undefined): boolean => token !== undefined && !isExpired(token, wallMs);
  return {
    merged,
    added: merged.tokens.filter(({ hash }) => !before.has(hash)),
    ended: policy.tokens.filter((token) => works(token) && !works(after.get(token.hash))),
  };
}

/** The features that the saved roles and tokens use. Older nodes would drop their fields. */
export function featuresOf(saved: Policy): Feature[] {
  const { roles, tokens } = saved;
  const features: Feature[] = [];
  if (roles.some(({ rate }) => rate !== undefined)) features.push('roleRate');
  if (tokens.some(({ rotation }) => rotation !== undefined)) features.push('tokenRotation');
  if (isBuiltIn(saved, 'backup') && tokens.some((token) => token.roles.includes('backup'))) features.push('backupRole');
  return features;
}

/** The plan as single changes. The caller's own token is revoked last. */
export function stepsOf(saved: Policy, { added, ended }: RestorePlan, caller: Principal): Step[] {
  const revoked = ended.map(idOf).toSorted((one, other) => Number(one === caller.id) - Number(other === caller.id));
  return [
    ...saved.roles.map((role): Step => ({
      change: { type: 'put_role', role },
      audited: { action: 'role.put', target: role.name },
    })),
    ...added.map((token): Step => ({
      change: { type: 'create_token', token },
      audited: { action: 'token.restore', target: idOf(token), name: token.name, roles: token.roles },
    })),
    ...revoked.map((id): Step => ({
      change: { type: 'revoke_token', id, force: true },
      audited: { action: 'token.revoke', target: id },
    })),
  ];
}
