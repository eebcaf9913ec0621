/** What a function without writes returns or throws counts only if all its reads were current at one moment. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Store, Tx } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import { all, gate } from '../support/intercepted.ts';

let root: Store;
beforeAll(async () => void (root = await open()));
afterAll(() => root.close());

const reads = {
  get: (tx: Tx, folder: string) => tx.get(`${folder}/key`),
  scan: (tx: Tx, folder: string) => all(tx.scan(`${folder}/`)),
};

describe.each(['returns', 'throws'])('a function that %s runs again', (ending) => {
  it.each([
    ['get', 'get', 'first'],
    ['get', 'get', 'second'],
    ['get', 'scan', 'first'],
    ['scan', 'scan', 'first'],
    ['scan', 'scan', 'second'],
  ] as const)('after a %s and a %s, if the %s is outdated', async (first, second, outdated) => {
    const store = root.namespace(`${randomUUID()}/`);
    const [read, changed] = [gate(), gate()];
    void read.opened.then(() => store.set(`${outdated}/key`, 'v')).finally(changed.open);
    let runs = 0;
    const result = store.transaction(async (tx) => {
      runs += 1;
      await reads[first](tx, 'first');
      await reads[second](tx, 'second');
      read.open();
      await changed.opened;
      if (ending === 'throws') throw new Error(`run ${runs}`);
      return `run ${runs}`;
    });
    expect(await result.catch((error: unknown) => (error as Error).message)).toBe('run 2');
  });
});
