/** What restoring a backup's roles and tokens does to a policy. */
import { restoreSaved } from '../../../cluster/auth/policy-changes.ts';
import { idOf, indexBySecret, isExpired, type Policy, type TokenRecord } from '../../../cluster/map/policy.ts';
import { refusal, type Refusal } from '../refusal.ts';

export interface RestorePlan {
  readonly merged: Policy;
  readonly added: readonly TokenRecord[];
  /** The target's tokens whose secret the source had revoked or replaced. */
  readonly ended: readonly TokenRecord[];
}

interface RestoredPolicyChange {
  readonly action: string;
  readonly target: string;
  readonly [detail: string]: unknown;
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

/** The plan as lines of the audit log. */
export function auditedChanges(saved: Policy, { added, ended }: RestorePlan): RestoredPolicyChange[] {
  return [
    ...saved.roles.map((role) => ({ action: 'role.put', target: role.name })),
    ...added.map((token) => ({ action: 'token.restore', target: idOf(token), name: token.name, roles: token.roles })),
    ...ended.map((token) => ({ action: 'token.revoke', target: idOf(token) })),
  ];
}
