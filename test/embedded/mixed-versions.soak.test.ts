/** A directory that the working tree shares with the earlier releases. */
import { expect, it } from 'vitest';
import { releasesBetweenFrom } from '../release/support/builds.js';
import { scratchDirectory, startShared } from './application.ts';
import { directoryOf, testNewStoreOf, testSharingWith, touchMany } from './mixed-versions.ts';

// This also builds the releases for the tests below.
for (const release of releasesBetweenFrom('1d702b92')) testSharingWith(release);
testNewStoreOf('1d702b92');

it.each(['11f499e6', '2c9f3268'])('a shared store that %s created says how to raise its limits', async (release) => {
  const directory = scratchDirectory();
  await (await startShared(directory, { cwd: directoryOf(release) })).ask('store.close()');
  const application = await startShared(directory);
  expect((await touchMany(application))[0]).toContain('call store.cluster.finalizeUpgrade()');
  await application.ask('store.cluster.finalizeUpgrade()');
  expect(await touchMany(application)).toHaveLength(0);
});

it('a process of 0.4 is a guest of a new shared store, also after its host has restarted', async () => {
  const directory = scratchDirectory();
  const host = await startShared(directory);
  const guest = await startShared(directory, { cwd: directoryOf('11f499e6') });
  await guest.ask(`store.increment('count')`);
  await host.ask('store.close()');
  await startShared(directory);
  const count = `store.get('count').then((entry) => entry.text(), (error) => error.message)`;
  await expect.poll(() => guest.ask(count)).toBe('1');
});
