/** What a node concludes about the token in its `auth.joinTokenFile`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { emptyPolicy, type Policy, type TokenRecord } from '../../../src/cluster/map/policy.ts';
import { JoinTokenCheck } from '../../../src/server/node/join-token-check.ts';

const [first, second] = [newToken(), newToken()];
const nowMs = 1000;
const token: TokenRecord = { hash: tokenHash(first), name: 'join', roles: ['join'], createdAt: 1, expiresAt: 0 };
const rotated = (overlapEndsAtMs: number): TokenRecord => ({
  ...token,
  hash: tokenHash(second),
  rotation: { id: token.hash.slice(0, 16), at: 2, previous: [{ hash: token.hash, expiresAt: overlapEndsAtMs }] },
});

async function startCheck(record: TokenRecord, path?: string) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-join-token-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'join.token');
  writeFileSync(file, `${first}\n`);
  const cluster = { required: true, policy: { ...emptyPolicy, tokens: [record] } as Policy | undefined };
  const logged: string[] = [];
  const log = (level: string) => (_: unknown, message?: string) => void logged.push(`${level}: ${message}`);
  const timers = new Set<() => void>();
  const check = new JoinTokenCheck({
    file: path ?? file,
    policy: {
      get required() {
        return cluster.required;
      },
      current: () => cluster.policy,
    },
    clock: {
      wallMs: () => nowMs,
      after(_, callback) {
        timers.add(callback);
        return () => void timers.delete(callback);
      },
    },
    logger: { info: log('info'), warn: log('warn') },
  });
  const awaitCheck = () => expect.poll(() => timers.size, { interval: 5 }).toBe(1);
  const checkAgain = async () => {
    const [callback] = timers;
    timers.clear();
    callback!();
    await awaitCheck();
  };
  check.start();
  await awaitCheck();
  return { check, file, cluster, logged, timers, checkAgain };
}

test.each([
  ['a join token', 'valid', token],
  ['an admin token', 'valid', { ...token, roles: ['admin'] }],
  ['a token of another role', 'refused', { ...token, roles: ['monitor'] }],
  ['an expired token', 'refused', { ...token, expiresAt: nowMs }],
  ['a revoked token', 'refused', { ...token, hash: tokenHash(second) }],
  ['a rotated secret during the overlap', 'replaced', rotated(nowMs + 1)],
  ['a rotated secret after the overlap', 'refused', rotated(nowMs)],
])('%s is %s', async (_, state, record) => {
  expect((await startCheck(record)).check.state()).toBe(state);
});

test('follows the file, and logs each change once', async () => {
  const { check, file, logged, timers, checkAgain } = await startCheck(rotated(nowMs));
  await checkAgain();
  rmSync(file);
  await checkAgain();
  expect(check.state()).toBe('unreadable');
  writeFileSync(file, `\uFEFF${second}\r\n`, 'utf16le');
  await checkAgain();
  expect(logged).toEqual([
    expect.stringMatching(/^warn: the cluster refuses the token/),
    expect.stringMatching(/^warn: .* cannot be read/),
    expect.stringMatching(/^info: .* valid again/),
  ]);
  check.stop();
  expect(timers.size).toBe(0);
});

test('concludes nothing while tokens are not required, or not confirmed', async () => {
  const { check, cluster } = await startCheck(rotated(nowMs));
  cluster.required = false;
  expect(check.state()).toBeUndefined();
  Object.assign(cluster, { required: true, policy: undefined });
  expect(check.state()).toBeUndefined();
});

test.skipIf(process.platform === 'win32')('leaves a pipe or a device unread', async () => {
  expect((await startCheck(token, devNull)).check.state()).toBeUndefined();
});
