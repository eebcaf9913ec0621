/** For tests that need no cluster. An embedded store starts much sooner. */
import { beforeAll } from 'vitest';
import { open, type Store } from '../../../src/embedded/open.ts';

export function useTemporaryStore(onOpen: (store: Store) => unknown): void {
  beforeAll(async () => {
    const store = await open(undefined, { temporary: true, timeoutMs: 30_000 });
    await onOpen(store);
    return () => store.close();
  });
}
