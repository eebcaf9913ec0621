/** An application of a release and one of today share the keys of the adapters, as they do during a deployment. */
import { test } from 'vitest';
import { checkThroughAdapters, writeThroughAdapters } from './adapters.js';
import { workingTree } from './builds.js';
import { startReleased, useRelease } from './upgrade.ts';

export function testAdaptersBeside(commit: string): void {
  const release = useRelease(commit);

  test('the released adapters read what the current ones write to a released node', async () => {
    const { urls } = await startReleased(release, 3, { nodes: 1 });
    await writeThroughAdapters(workingTree, urls[0]);
    await checkThroughAdapters(release, urls[0]);
  });
}
