/** The client's slower contract tests, on a store from `open`. On their own, the same files use `connect`. */
import { describe } from 'vitest';
import { source } from '../client/support/store-setup.ts';

source.name = 'open';

describe.each([
  ['calls', 'calls.long'],
  ['transactions', 'transaction.long'],
  ['locks', 'locks.long'],
])('client/%s/%s.test.ts', async (folder, name) => {
  await import(`../client/${folder}/${name}.test.ts`);
});
