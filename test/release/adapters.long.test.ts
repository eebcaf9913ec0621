/** An application of the newest release and one of today share the keys of the adapters, as during a deployment. */
import { test } from 'vitest';
import { checkThroughAdapters, writeThroughAdapters } from './support/adapters.js';
import { workingTree } from './support/builds.js';
import { startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

// Each writer uses a node of the other version, which then also serves its own version's reader.
test.each([
  ['released', 'current', release, workingTree],
  ['current', 'released', workingTree, release],
])('the %s adapters read what the %s ones write', async (_readerName, _writerName, reader, writer) => {
  const { urls } = await startReleased(reader, 3, { nodes: 1 });
  await writeThroughAdapters(writer, urls[0]);
  await checkThroughAdapters(reader, urls[0]);
  await checkThroughAdapters(writer, urls[0]);
});
