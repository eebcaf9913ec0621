/** A directory is overwritten in place, so only the record of the node's start tells the store from a copy. */
import fs from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { PinnedStore } from '../../src/embedded/pinned-store.ts';
import { FileLost } from '../../src/storage/directory/pinned-file.ts';
import { scratchDirectory } from './application.ts';

const startOnce = async (directory: string): Promise<void> => (await open(directory)).close();

it('accepts a later start of its store, but not a copy that has been started as often', async () => {
  const [directory, copy] = [scratchDirectory(), scratchDirectory()];
  await startOnce(directory);
  fs.cpSync(directory, copy, { recursive: true });
  const pinned = new PinnedStore(directory);
  onTestFinished(() => pinned.close());
  await Promise.all([startOnce(directory), startOnce(copy)]);
  expect(pinned.check()).toEqual(pinned.check());

  fs.cpSync(copy, directory, { recursive: true });
  expect(() => pinned.check()).toThrow(FileLost);
});
