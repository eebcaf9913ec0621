/** What restoring a backup's roles and tokens does to a policy. */
import type { PolicyChange } from '../../cluster/auth/policy-changes.ts';
import { idOf, type Policy, type TokenRecord } from '../../cluster/auth/policy.ts';
import type { Principal } from '../access.ts';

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
