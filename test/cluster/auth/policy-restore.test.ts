import { expect, test } from 'vitest';
import { newToken, tokenHash, tokenIdOf } from '../../../src/api/tokens.ts';
import { restoreSaved } from '../../../src/cluster/auth/policy-changes.ts';
import { mergeSaved } from '../../../src/cluster/auth/policy-restore.ts';
import { emptyPolicy, type Policy, type TokenRecord } from '../../../src/cluster/map/policy.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import { AuthWorld } from './world.ts';

const id = (secret: string): string => tokenIdOf(tokenHash(secret));
const token = (secret: string, more: Partial<TokenRecord> = {}): TokenRecord => {
  return { hash: tokenHash(secret), name: secret, roles: ['admin'], createdAt: 1, expiresAt: 0, ...more };
};
const rotated = (secret: string, at: number, expiresAt = 0): TokenRecord =>
  token(secret, { expiresAt, rotation: { id: id('a'), at, previous: [] } });

/** The names of the tokens afterwards, or the refusal. */
function restore(here: Partial<Policy>, there: Partial<Policy>): string[] | string {
  const changed = restoreSaved({ ...emptyPolicy, ...here }, { ...emptyPolicy, ...there }, 100);
  return changed.type === 'refused' ? changed.detail : changed.policy.tokens.map(({ name }) => name);
}

test('a token that either side has revoked stays revoked', () => {
  const both = { tokens: [token('a'), token('b')] };
  for (const revoking of [{ bootstrapped: [id('a')] }, { revoked: [id('a')] }]) {
    expect([restore(both, revoking), restore(revoking, both)]).toEqual([['b'], ['b']]);
  }
  expect(restore(both, { tokens: [token('a')], bootstrapped: [id('a')] })).toEqual(['a', 'b']);
});

test.each(['a', 'a1'])('a rotated token stays revoked if the other side knew it only as %s', (secret) => {
  const [holding, revoking] = [{ tokens: [rotated('a1', 5)] }, { revoked: [id(secret)] }];
  expect([restore(holding, revoking), restore(revoking, holding)]).toEqual([[], []]);
});

test('the revocations of a backup outlast the restore of an older one', () => {
  for (const revoking of [{ bootstrapped: [id('a')] }, { revoked: [id('a')] }]) {
    const restored = mergeSaved(emptyPolicy, { ...emptyPolicy, ...revoking }, 100);
    expect(restore(restored, { tokens: [token('a')] })).toEqual([]);
  }
});

test('the later rotation wins, even if it has expired', () => {
  expect(restore({ tokens: [token('a')] }, { tokens: [rotated('a1', 5)] })).toEqual(['a1']);
  expect(restore({ tokens: [rotated('a2', 6)] }, { tokens: [rotated('a1', 5)] })).toEqual(['a2']);
  expect(restore({ tokens: [token('a')] }, { tokens: [rotated('a1', 5, 50)] })).toEqual([]);
  expect(restore({ tokens: [token('a1', { name: 'bootstrap' })] }, { tokens: [rotated('a1', 5)] })).toEqual(['a1']);
});

test("a token never moves between the built-in backup role and a user's", () => {
  const [own, builtIn] = [
    { roles: [{ name: 'backup', read: [''], write: [] }] },
    { tokens: [token('b', { roles: ['backup'] })] },
  ];
  expect([restore(own, builtIn), restore(builtIn, own)]).toEqual([
    expect.stringContaining('built-in'),
    expect.stringContaining('built-in'),
  ]);
  expect([restore({}, builtIn), restore(own, { ...own, ...builtIn })]).toEqual([['b'], ['b']]);
});

test('a restore revokes the replaced bootstrap token that runs it', async () => {
  const world = await AuthWorld.start({ required: true });
  const next = newToken();
  const saved = {
    ...emptyPolicy,
    tokens: [token(next, { name: 'next' })],
    bootstrapped: [principalOf(world.admin).id],
  };
  await world.must((auth, call) => auth.restoreCredentials(saved, () => call));
  await world.pass(2500);
  expect([world.decision('n3', next), world.decision('n3', world.admin)]).toEqual(['allowed', 'unauthenticated']);
});

test('a token that was revoked after the backup is not revived in the same cluster', async () => {
  const world = await AuthWorld.start({ required: true });
  const secret = await world.createToken('admin');
  await world.revoke(secret);
  const saved = { ...emptyPolicy, tokens: [token(secret, { name: 'old' })] };
  await world.must((auth, call) => auth.restoreCredentials(saved, () => call));
  expect(world.decision('n1', secret)).toBe('unauthenticated');
});
