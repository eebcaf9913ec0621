/** A node's copy of the policy, with a leader whose responses the test gives. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { tokenHash } from '../../../src/api/tokens.ts';
import { PolicyCache } from '../../../src/cluster/auth/policy-cache.ts';
import type { Confirmation } from '../../../src/cluster/auth/policy-leader.ts';
import { emptyPolicy, type Policy } from '../../../src/cluster/map/policy.ts';
import { defaults } from '../../../src/config/config.ts';
import type { KnownTokensStore } from '../../../src/core/ports/storage.ts';
import { openKnownTokens } from '../../../src/storage/directory/known-tokens.ts';
import { knownTokensName } from '../../../src/storage/directory/layout.ts';
import { identityOf } from '../../server/node/quarantine/identities.ts';
import { VirtualClock } from '../virtual-clock.ts';

const token = { hash: tokenHash('secret'), name: 'monitor', roles: ['monitor'], createdAt: 1, expiresAt: 0 };
const withToken: Confirmation = { revision: 1, policy: { ...emptyPolicy, state: 'enabled', tokens: [token] } };
const revoked: Confirmation = { revision: 2, policy: { ...emptyPolicy, state: 'enabled' } };

function startNode(knownTokens?: KnownTokensStore) {
  const clock = new VirtualClock();
  const pending: ((response: Confirmation | undefined) => void)[] = [];
  const cache = new PolicyCache({
    config: defaults.auth,
    identity: identityOf(),
    knownTokens,
    clock,
    confirm: () => new Promise((resolve) => pending.push(resolve)),
    logger: silentLogger,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  /** Sends a confirmation request. Returns the function that delivers its response. */
  const ask = () => {
    const refreshing = cache.refresh(Infinity);
    const resolve = pending.pop()!;
    return (response: Confirmation | undefined): Promise<Policy | undefined> => {
      resolve(response);
      return refreshing;
    };
  };
  return { clock, cache, ask };
}

describe('the age of the copy', () => {
  test('includes the time that the response took', async () => {
    const { clock, cache, ask } = startNode();
    const respond = ask();
    await clock.advance(400);
    await respond(withToken);
    expect(cache.ageMs()).toBe(400);
  });

  test('does not follow the wall clock', async () => {
    const { clock, cache, ask } = startNode();
    await ask()(withToken);
    clock.wallMs = () => 0;
    await clock.advance(defaults.auth.policyMaxAgeMs + 1);
    expect([cache.ageMs(), cache.current()]).toEqual([defaults.auth.policyMaxAgeMs + 1, undefined]);
  });

  test('is not renewed by a request that no leader answers', async () => {
    const { clock, cache, ask } = startNode();
    await ask()(withToken);
    await clock.advance(400);
    await ask()(undefined);
    expect(cache.ageMs()).toBe(400);
  });
});

test('a response that was overtaken does not undo a revocation', async () => {
  const { cache, ask } = startNode();
  const respondLate = ask();
  await ask()(revoked);
  await respondLate(withToken);
  expect(cache.current()?.tokens).toEqual([]);
});

describe('the last known tokens', () => {
  function dataDirectory(): string {
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    return directory;
  }

  function isKnownAfterRestart(store: KnownTokensStore): boolean {
    return startNode(store).cache.lastKnown.find(token.hash) !== undefined;
  }

  test('are stored before the node acts on a new policy', async () => {
    const store = openKnownTokens(dataDirectory(), silentLogger);
    const { cache, ask } = startNode(store);
    await ask()(withToken);
    expect(isKnownAfterRestart(store)).toBe(true);

    const knownAtChange: boolean[] = [];
    cache.onChange(() => knownAtChange.push(isKnownAfterRestart(store)));
    await ask()(revoked);
    expect(knownAtChange).toEqual([false]);
  });

  test('lose a token that another has replaced, although an overtaken response still has it', async () => {
    const store = openKnownTokens(dataDirectory(), silentLogger);
    const { ask } = startNode(store);
    const respondLate = ask();
    await ask()(withToken);
    const tokens = [{ ...token, hash: tokenHash('another secret') }];
    await ask()({ revision: 2, policy: { ...emptyPolicy, state: 'enabled', tokens } });
    await respondLate(withToken);
    expect(isKnownAfterRestart(store)).toBe(false);
  });

  test('are forgotten if the new ones cannot be written', async () => {
    const directory = dataDirectory();
    const store = openKnownTokens(directory, silentLogger);
    const { ask } = startNode(store);
    await ask()(withToken);
    // A directory takes the name of the temporary file.
    mkdirSync(join(directory, `${knownTokensName}.new`));
    await ask()(revoked);
    expect(isKnownAfterRestart(store)).toBe(false);
  });
});
