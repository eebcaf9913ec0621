/** Changes of the policy through a node that has not learned yet that enabling has begun. */
import { expect, test, vi } from 'vitest';
import { newToken, tokenHash, tokenIdOf } from '../../../src/api/tokens.ts';
import { AuthMembers } from '../../../src/cluster/auth/members.ts';
import { PolicyCache } from '../../../src/cluster/auth/policy-cache.ts';
import { principalOf, type Principal } from '../../../src/server/service/access.ts';
import { AuthWorld } from './world.ts';

/** The leader has recorded `enabling`, and has told no member. */
async function whileEnabling() {
  const world = await AuthWorld.start({ policyRefreshMs: 20_000, policyMaxAgeMs: 60_000 });
  await world.putRole('reader', 'k');
  const reader = await world.createToken('reader');
  const [at] = world.followers as [string];
  const silence = vi.spyOn(AuthMembers.prototype, 'sync').mockResolvedValue(new Map());
  await world.call(world.leader, world.admin, (auth, call) => auth.enable({ insecure: true }, call));
  silence.mockRestore();
  expect(world.services(at).access.required).toBe(false);
  const putRole = (principal: Principal) =>
    world.call(at, undefined, (auth, call) => auth.putRole('new', { read: [], write: [] }, { ...call, principal }));
  const hasRole = async (): Promise<boolean> =>
    (await world.must((auth, call) => auth.roles(call))).some(({ name }) => name === 'new');
  return { world, reader, putRole, hasRole };
}

test('an administrator succeeds', async () => {
  const { world, putRole, hasRole } = await whileEnabling();
  expect(await putRole(principalOf(world.admin))).toMatchObject({ created: true });
  expect(await hasRole()).toBe(true);
});

test('an administrator gets a retryable error if the node cannot fetch the policy', async () => {
  const { world, putRole, hasRole } = await whileEnabling();
  const failing = vi.spyOn(PolicyCache.prototype, 'refresh').mockResolvedValue(undefined);
  const refused = await putRole(principalOf(world.admin)).finally(() => failing.mockRestore());
  expect(refused).toMatchObject({ code: 'no_leader' });
  expect(await hasRole()).toBe(false);
});

test.each<[string, string, (tokens: { admin: string; reader: string }) => Principal]>([
  ['no token', 'unauthenticated', () => principalOf(undefined)],
  ['an unknown token', 'unauthenticated', () => principalOf(newToken())],
  ['a token without the admin role', 'forbidden', ({ reader }) => principalOf(reader)],
  [
    'a token whose hash only begins like an administrator’s',
    'unauthenticated',
    ({ admin }) => ({ ...principalOf(admin), tokenHash: tokenIdOf(tokenHash(admin)).padEnd(64, '0') }),
  ],
])('a caller with %s is refused as %s', async (_, code, principalFrom) => {
  const { world, reader, putRole, hasRole } = await whileEnabling();
  expect(await putRole(principalFrom({ admin: world.admin, reader }))).toMatchObject({ code });
  expect(await hasRole()).toBe(false);
});
