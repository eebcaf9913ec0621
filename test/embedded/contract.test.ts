/** The contract of the client's basic calls, on a store from `open`. On its own, the same file uses `connect`. */
import { source } from '../client/support/store-setup.ts';

source.name = 'open';

await import('../client/calls/store.test.ts');
