/** The tests of collections and queues, on a client of a server. On their own, the same files use `open`. */
import { describe } from 'vitest';
import { source } from '../client/support/store-setup.ts';

source.name = 'connect';

describe.each([
  ['collections', 'collections.long'],
  ['queue', 'queue.long'],
  ['queue', 'calls.long'],
])('libraries/%s/%s.test.ts', async (folder, name) => {
  await import(`./${folder}/${name}.test.ts`);
});
