import { expect, test } from 'vitest';
import { authLimits } from '../../../src/api/limits.ts';
import { tokenHash, tokenIdOf } from '../../../src/api/tokens.ts';
import { bootstrapPolicy, changePolicy, type PolicyChange } from '../../../src/cluster/auth/policy-changes.ts';
import { emptyPolicy, type Policy, type TokenRecord } from '../../../src/cluster/map/policy.ts';
import { decodeRecord, encodeRecord, keyOfRecord } from '../../../src/cluster/map/records.ts';

const nowMs = 1000;

function token(name: string, roles = ['admin'], expiresAt = 0): TokenRecord {
  return { hash: tokenHash(name), name, roles, createdAt: 1, expiresAt };
}

function change(policy: Partial<Policy>, wanted: PolicyChange, bytesMax: number = authLimits.policyBytesMax) {
  return changePolicy({ ...emptyPolicy, ...policy }, wanted, { by: null, wallMs: nowMs, bytesMax });
}

const role = (name: string) => ({ name, read: [], write: [] });
const many = <Item>(count: number, make: (name: string) => Item): Item[] =>
  Array.from({ length: count }, (_, index) => make(`n${index}`));

test('the stored record has fixed bytes', () => {
  const hash = 'ab'.repeat(32);
  const text =
    '{"state":"enabled","roles":[{"name":"r","read":["YS8="],"write":[""]}],' +
    `"tokens":[{"hash":"${hash}","name":"t","roles":["r"],"createdAt":1,"expiresAt":0}],"bootstrapped":["abababababababab"]}`;
  const record = decodeRecord(Buffer.from('auth/policy'), Buffer.from(text)) ?? expect.unreachable();
  expect([keyOfRecord(record).toString(), encodeRecord(record).toString()]).toEqual(['auth/policy', text]);
  expect(() => decodeRecord(Buffer.from('auth/policy'), Buffer.from(text.replace(hash, 'x')))).toThrow('cannot decode');
});

test('an expired admin token does not count as a spare one', () => {
  const revoke = { type: 'revoke_token', id: tokenIdOf(tokenHash('a')), force: false } as const;
  expect(change({ tokens: [token('a'), token('b', ['admin'], nowMs)] }, revoke)).toMatchObject({ type: 'refused' });
  expect(change({ tokens: [token('a'), token('b', ['admin'], nowMs + 1)] }, revoke)).toMatchObject({ type: 'changed' });
});

test('a deleted role is removed from its tokens', () => {
  const policy = { roles: [role('r')], tokens: [token('a', ['r', 'monitor'])] };
  expect(change(policy, { type: 'delete_role', name: 'r' })).toMatchObject({
    policy: { roles: [], tokens: [token('a', ['monitor'])] },
  });
});

test('a repeated creation adds one token', () => {
  const create = { type: 'create_token', token: token('a') } as const;
  expect(change({ tokens: [token('a')] }, create)).toMatchObject({ policy: { tokens: [token('a')] } });
});

test('the setting of a bootstrap token does not undo its revocation', () => {
  const settings = { tokens: [{ hash: tokenHash('a'), role: 'admin' }], promised: false } as const;
  const started = bootstrapPolicy(emptyPolicy, settings, nowMs);
  expect(started.tokens).toHaveLength(1);
  const revoked = change(started, { type: 'revoke_token', id: tokenIdOf(tokenHash('a')), force: true });
  if (revoked.type === 'refused') expect.unreachable(revoked.detail);
  expect(bootstrapPolicy(revoked.policy, settings, nowMs).tokens).toEqual([]);
});

test('no setting undoes a revocation, not even that of a token which existed before it', () => {
  const tokens = [
    { hash: tokenHash('a'), role: 'admin' },
    { hash: tokenHash('j'), role: 'join' },
  ] as const;
  const settings = { tokens, promised: false };
  const started = bootstrapPolicy({ ...emptyPolicy, tokens: [token('a')] }, settings, nowMs);
  expect(started.tokens).toHaveLength(2);
  expect(bootstrapPolicy({ ...started, tokens: [] }, settings, nowMs).tokens).toEqual([]);
});

test.each<PolicyChange>([
  { type: 'put_role', role: role('r') },
  { type: 'delete_role', name: 'r' },
  { type: 'create_token', token: token('new') },
  { type: 'revoke_token', id: tokenIdOf(tokenHash('monitor')), force: false },
  { type: 'rotate_token', token: token('admin'), replaces: '' },
  { type: 'limit_token', id: tokenIdOf(tokenHash('monitor')), rate: 5 },
  { type: 'restore', saved: emptyPolicy },
  { type: 'enable' },
])('$type needs a token that is still an administrator', (wanted) => {
  const tokens = [token('admin'), token('expired', ['admin'], nowMs), token('monitor', ['monitor'])];
  const policy: Policy = { ...emptyPolicy, state: 'enabled', roles: [role('r')], tokens };
  const by = (name: string) =>
    changePolicy(policy, wanted, { by: tokenIdOf(tokenHash(name)), wallMs: nowMs, bytesMax: 1e6 });
  expect(by('admin').type).toBe('changed');
  for (const name of ['revoked', 'expired', 'monitor']) expect(by(name), name).toMatchObject({ code: 'forbidden' });
});

test('the role backup cannot be defined while any token has the built-in one among its roles', () => {
  const tokens = [token('a'), token('b', ['monitor', 'backup'])];
  expect(change({ tokens }, { type: 'put_role', role: role('backup') })).toMatchObject({ code: 'change_refused' });
});

test('a node that is still open changes nothing once enabling has begun', () => {
  expect(change({ state: 'enabling' }, { type: 'put_role', role: role('r') })).toMatchObject({ code: 'forbidden' });
});

test('the limits refuse growth, but neither replacing nor revoking, and expired tokens make room', () => {
  const roles = many(authLimits.rolesMax, role);
  const tokens = many(authLimits.tokensMax, token);
  const create = { type: 'create_token', token: token('new') } as const;
  expect(change({ roles }, { type: 'put_role', role: role('new') })).toMatchObject({ code: 'change_refused' });
  expect(change({ roles }, { type: 'put_role', role: role('n1') })).toMatchObject({ created: false });
  expect(change({ tokens }, create)).toMatchObject({ code: 'change_refused' });
  expect(change({ tokens: tokens.with(0, token('n0', ['admin'], 1)) }, create)).toMatchObject({ created: true });
  expect(change({}, create, 100)).toMatchObject({ code: 'change_refused' });
  const revoke = { type: 'revoke_token', id: tokenIdOf(tokenHash('n1')), force: false } as const;
  expect(change({ tokens }, revoke, 100)).toMatchObject({ type: 'changed' });
});
