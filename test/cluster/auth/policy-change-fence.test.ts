import { expect, test } from 'vitest';
import { PolicyChangeFence, type PolicyPosition } from '../../../src/cluster/auth/policy-change-fence.ts';
import type { PolicyChange } from '../../../src/cluster/auth/policy-changes.ts';
import { idOf, type RoleRecord, type TokenRecord } from '../../../src/cluster/map/policy.ts';
import type { Term } from '../../../src/core/raft/types.ts';

const deleting = (name: string): PolicyChange => ({ type: 'delete_role', name });
const at = (term: number, revision: number): PolicyPosition => ({ term: term as Term, revision });

test('an attempt is outdated only by a later change of its own target', () => {
  const fence = new PolicyChangeFence();
  fence.writing(deleting('a'), at(1, 10));
  fence.writing(deleting('b'), at(1, 11));
  expect(fence.isOutdated(deleting('a'), 10, at(1, 12))).toBe(true);
  expect(fence.isOutdated(deleting('a'), 11, at(1, 12))).toBe(false);
  expect(fence.isOutdated(deleting('c'), 10, at(1, 12))).toBe(false);
});

const token = { hash: 'a'.repeat(64) } as TokenRecord;
const revoking: PolicyChange = { type: 'revoke_token', id: idOf(token), force: false };

test.each<[string, PolicyChange, PolicyChange]>([
  ['put of a role is outdated by its deletion', { type: 'put_role', role: { name: 'a' } as RoleRecord }, deleting('a')],
  ['creation of a token is outdated by its revocation', { type: 'create_token', token }, revoking],
])('a late %s', (_, late, undoing) => {
  const fence = new PolicyChangeFence();
  fence.writing(deleting('other'), at(1, 10));
  fence.writing(undoing, at(1, 11));
  expect(fence.isOutdated(late, 10, at(1, 12))).toBe(true);
});

test('a write that failed does not hold up the next attempt', () => {
  const fence = new PolicyChangeFence();
  fence.writing(deleting('a'), at(1, 10));
  expect(fence.isOutdated(deleting('a'), 10, at(1, 10))).toBe(false);
});

test('a leader that is elected again assumes that its predecessor changed every target', () => {
  const fence = new PolicyChangeFence();
  fence.writing(deleting('a'), at(1, 10));
  expect(fence.isOutdated(deleting('b'), 11, at(3, 20))).toBe(true);
  expect(fence.isOutdated(deleting('b'), 20, at(3, 21))).toBe(false);
});

test('so does a leader that has forgotten its changes', () => {
  const fence = new PolicyChangeFence();
  for (let revision = 1; revision <= 5000; revision += 1) fence.writing(deleting(`${revision}`), at(1, revision));
  expect(fence.isOutdated(deleting('1'), 1, at(1, 5001))).toBe(true);
});
