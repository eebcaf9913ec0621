/** An application of the newest release and one of today share the keys of the adapters, as during a deployment. */
import { describe, test } from 'vitest';
import { checkThroughAdapters, writeThroughAdapters } from './support/adapters.js';
import { workingTree } from './support/builds.js';
import { bothBuilds, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

describe.each(bothBuilds)('on a $name node', ({ build }) => {
  test.each([
    ['released', 'current', release, workingTree],
    ['current', 'released', workingTree, release],
  ])('the %s adapters read what the %s ones write', async (_readerName, _writerName, reader, writer) => {
    const { urls } = await startReleased(build, 3, { nodes: 1 });
    await writeThroughAdapters(writer, urls[0]);
    await checkThroughAdapters(reader, urls[0]);
  });
});
