import { expect, test } from 'vitest';
import { isToken, tokenHash, tokenIdOf } from '../../../src/api/tokens.ts';
import { changePolicy } from '../../../src/cluster/auth/policy-changes.ts';
import { emptyPolicy, type TokenRecord } from '../../../src/cluster/map/policy.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import { rotate } from '../../../src/server/service/auth/rotation.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { AuthWorld } from './world.ts';

async function start(ttlMs = 0) {
  const world = await AuthWorld.start({ required: true });
  const prefixes = [Buffer.from('k')];
  await world.must((auth, call) => auth.putRole('app', { read: prefixes, write: prefixes }, call));
  const first = await world.createToken('app', ttlMs);
  const rotateWith = (overlapMs: number, id = principalOf(first).id) =>
    world.must((auth, call) => auth.rotateToken(id, { ttlMs: undefined, overlapMs }, call));
  return { world, first, rotateWith };
}

test('both secrets work during the overlap, and then only the new one', async () => {
  const { world, first, rotateWith } = await start();
  const watch = await world.watch('n2', first);
  const { id, secret, expiresAt } = await rotateWith(3000);
  expect([id, isToken(secret), expiresAt]).toEqual([principalOf(first).id, true, 0]);
  expect([world.decision('n2', first), world.decision('n2', secret), watch.end]).toEqual([
    'allowed',
    'allowed',
    undefined,
  ]);
  await world.pass(4100);
  expect([world.decision('n2', first), world.decision('n2', secret)]).toEqual(['unauthenticated', 'allowed']);
  expect(watch.end).toBe('unauthenticated');
  expect(world.decision('n2', `${secret.slice(0, 21)}${'A'.repeat(26)}`)).toBe('unauthenticated');
});

test('a write that is retried with the new secret is applied once', async () => {
  const { world, first, rotateWith } = await start();
  const watch = await world.watch('n1', world.admin);
  await world.put('n1', first, 'k1', 'once');
  await world.put('n2', (await rotateWith(0)).secret, 'k1', 'once');
  await world.put('n2', world.admin, 'k2');
  await world.pass(500);
  expect(watch.keys.toSorted()).toEqual(['k1', 'k2']);
});

test('rotating again after a lost response spares the secret in use, and revoking ends them all', async () => {
  const { world, first, rotateWith } = await start();
  await rotateWith(60_000);
  const { secret } = await rotateWith(60_000);
  expect([world.decision('n3', first), world.decision('n3', secret)]).toEqual(['allowed', 'allowed']);
  await world.revoke(secret);
  expect([world.decision('n3', first), world.decision('n3', secret)]).toEqual(['unauthenticated', 'unauthenticated']);
});

test('each new secret gets the same lifetime, and the overlap never extends an old one', async () => {
  const { world, first, rotateWith } = await start(5000);
  await world.pass(3000);
  const { secret } = await rotateWith(60_000);
  await world.pass(3000);
  expect([world.decision('n1', first), world.decision('n1', secret)]).toEqual(['unauthenticated', 'allowed']);
  const { expiresAt, rotation } = await rotateWith(0);
  expect(expiresAt - rotation!.at).toBe(5000);
});

test('a rotated bootstrap token administers with its new secret, and the setting does not revive the old one', async () => {
  const { world, rotateWith } = await start();
  const { id } = principalOf(world.admin);
  const atOnce = { ttlMs: undefined, overlapMs: 0 };
  expect(await world.call('n1', world.admin, (auth, call) => auth.rotateToken(id, atOnce, call))).toMatchObject({
    code: 'change_refused',
  });
  const { secret } = await rotateWith(1000, id);
  await world.pass(3000);
  expect(world.decision('n1', world.admin)).toBe('unauthenticated');
  expect(await world.call('n2', secret, (auth, call) => auth.deleteRole('app', call))).toEqual(
    expect.objectContaining({ created: false }),
  );
});

test('the leader refuses a delayed rotation, and a change by a secret that has been replaced', () => {
  const token: TokenRecord = { hash: tokenHash('0'), name: 'a', roles: ['admin'], createdAt: 1, expiresAt: 0 };
  const rotated = (secret: string): TokenRecord => {
    const result = rotate(emptyPolicy, token, { hash: tokenHash(secret), wallMs: 5, ttlMs: undefined, overlapMs: 5 });
    return isRefusal(result) ? expect.unreachable() : result;
  };
  const change = (secret: string, by: string) =>
    changePolicy(
      { ...emptyPolicy, tokens: [rotated('2')] },
      { type: 'rotate_token', token: rotated(secret), replaces: token.hash },
      { by: tokenIdOf(tokenHash(by)), wallMs: 10, bytesMax: 1000 },
    );
  expect(change('2', '2')).toMatchObject({ type: 'changed', policy: { tokens: [rotated('2')] } });
  expect(change('1', '2')).toMatchObject({ code: 'change_refused' });
  expect(change('2', '0')).toMatchObject({ code: 'forbidden' });
});

test('the backup role allows only backups, and a role of that name that a user defined keeps its meaning', async () => {
  const world = await AuthWorld.start({ required: true });
  const allowed = (token: string): string[] => [
    ...(['backup', 'lease', 'monitor', 'admin'] as const).filter((permission) =>
      world.services('n2').access.holds(principalOf(token), permission),
    ),
    ...(world.decision('n2', token) === 'allowed' ? ['read'] : []),
  ];
  await world.putRole('backup', 'k');
  const own = await world.createToken('backup');
  expect(allowed(own)).toEqual(['lease', 'read']);
  await world.must((auth, call) => auth.deleteRole('backup', call));
  expect([allowed(own), allowed(await world.createToken('backup'))]).toEqual([['lease'], ['backup']]);
  const redefined = await world.call('n1', world.admin, (auth, call) =>
    auth.putRole('backup', { read: [], write: [] }, call),
  );
  expect(redefined).toMatchObject({ code: 'change_refused' });
});
