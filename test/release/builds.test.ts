import { expect, test } from 'vitest';
import { buildOnce, releases } from './support/builds.js';

test.each(releases.slice(1, -1))('only a soak test may build %s', async (commit) => {
  await expect(buildOnce(commit)).rejects.toThrow(`CI does not build the release ${commit}.`);
});
