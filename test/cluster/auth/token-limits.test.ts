/** The limit of a token changes nothing but that token's rate, and leaves nothing behind. */
import { expect, test } from 'vitest';
import { authLimits } from '../../../src/api/limits.ts';
import { tokenHash } from '../../../src/api/tokens.ts';
import { changePolicy, type PolicyChange } from '../../../src/cluster/auth/policy-changes.ts';
import { emptyPolicy, idOf, type Policy } from '../../../src/cluster/map/policy.ts';

const app = { name: 'app', read: [''], write: [] };
const token = { hash: tokenHash('a'), name: 'a', roles: ['app'], createdAt: 1, expiresAt: 100 };
const other = { ...token, hash: tokenHash('b') };
const id = idOf(token);
const name = `limit-${id}`;
const unlimited: Policy = { ...emptyPolicy, roles: [app], tokens: [token, other] };
const limited: Policy = {
  ...emptyPolicy,
  roles: [app, { name, read: [], write: [], rate: 5 }],
  tokens: [{ ...token, roles: ['app', name] }, other],
};
const limit = { type: 'limit_token', id, rate: 5 } as const;
const lift = { ...limit, rate: null };

/** The changed policy, or the reason for the refusal. */
function after(policy: Policy, change: PolicyChange, context = {}): Policy | string {
  const changed = changePolicy(policy, change, { by: null, wallMs: 10, bytesMax: 1e6, ...context });
  return changed.type === 'changed' ? changed.policy : changed.detail;
}

test('setting and lifting can be repeated, and lifting works in a policy that is too large', () => {
  expect([after(unlimited, limit), after(limited, limit)]).toEqual([limited, limited]);
  expect([after(limited, lift, { bytesMax: 1 }), after(unlimited, lift)]).toEqual([unlimited, unlimited]);
});

test('the role goes when its token is revoked, or dropped after its expiry', () => {
  const create = { type: 'create_token', token: { ...token, hash: tokenHash('c') } } as const;
  expect(after(limited, { type: 'revoke_token', id, force: false })).toMatchObject({ roles: [app] });
  expect(after(limited, create, { wallMs: 100 })).toMatchObject({ roles: [app] });
});

test('a restore brings the limit with its token, but does not revive a lifted one', () => {
  expect(after(emptyPolicy, { type: 'restore', saved: limited })).toMatchObject(limited);
  expect(after(unlimited, { type: 'restore', saved: limited })).toMatchObject(unlimited);
});

test('a role of that name is left alone if it has grants or another holder', () => {
  const roles = [app, { ...app, name }];
  expect(after({ ...unlimited, roles }, limit)).toMatch('has grants');
  expect(after({ ...limited, roles }, lift)).toMatch('has grants');
  expect(after({ ...limited, roles }, { type: 'revoke_token', id, force: false })).toMatchObject({ roles });
  expect(after({ ...limited, tokens: [token, { ...other, roles: [name] }] }, limit)).toMatch('another token');
});

test('a backup token gets no further role, which would let it hold leases', () => {
  for (const roles of [['backup'], ['backup', 'app']]) {
    expect(after({ ...unlimited, tokens: [{ ...token, roles }] }, limit)).toMatch('backup role');
  }
});

test('a limit counts as a role, so that a backup of the policy can be restored', () => {
  const roles = Array.from({ length: authLimits.rolesMax }, (_, n) => ({ ...app, name: `r${n}` }));
  expect(after({ ...unlimited, roles }, limit)).toMatch('may have 500 roles');
});
