/** Version 0.7 is no longer supported beside the working tree. It is the one older release that stays buildable. */
import { expect, test } from 'vitest';
import { buildOnce, cachedBuild, unsupportedRelease } from './support/builds.js';
import { startReleased } from './support/upgrade.ts';

test('it builds, and its node starts', { timeout: 600_000 }, async () => {
  await buildOnce(unsupportedRelease);
  const { client, urls } = await startReleased(cachedBuild(unsupportedRelease), 1, { nodes: 1 });
  await using store = client.connect(urls, { timeoutMs: 60_000 });
  expect(await store.cluster.stats()).toMatchObject([{ version: '0.7.0' }]);
});
