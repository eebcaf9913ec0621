/** An application of a release and one of today share the keys of the adapters, as they do during a deployment. */
import { describe, test } from 'vitest';
import { checkThroughAdapters, writeThroughAdapters } from './support/adapters.js';
import { releasesFrom, workingTree } from './support/builds.js';
import { startReleased, useRelease } from './support/upgrade.ts';

describe.each(releasesFrom('996b77d4'))('%s', (commit) => {
  const release = useRelease(commit);

  test('the released adapters read what the current ones write to a released node', async () => {
    const { urls } = await startReleased(release, 3, { nodes: 1 });
    await writeThroughAdapters(workingTree, urls[0]);
    await checkThroughAdapters(release, urls[0]);
  });
});
