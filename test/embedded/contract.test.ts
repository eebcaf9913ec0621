/** The client's contract tests, on a store from `open`. On their own, the same files use `connect`. */
import { describe } from 'vitest';
import { source } from '../client/store-setup.ts';

source.name = 'open';

describe.each(['store', 'calls', 'transaction', 'locks', 'collections', 'queue', 'queue-calls'])(
  'client/%s.test.ts',
  async (name) => {
    await import(`../client/${name}.test.ts`);
  },
);
