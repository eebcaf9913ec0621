/** The URLs of queues, the search for them, and the cells of a table of records. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findQueues } from '../../src/libraries/queue/jobs/discovery.ts';
import { folders, QueueKeys } from '../../src/libraries/queue/jobs/layout.ts';
import { binaryOf, type Key } from '../../src/console/keys/key.ts';
import { ownerOf } from '../../src/console/keys/library-keys.ts';
import { cellsOf } from '../../src/console/keys/records.ts';
import { jobStates, parseRoute, queueHref } from '../../src/console/route.ts';

const runs = { numRuns: 500 };

it('a queue comes back from its URL, whatever its namespace', async () => {
  const namespaces = fc.tuple(fc.uint8Array(), fc.constantFrom('', '/', ':'));
  const names = fc.stringMatching(/^[\w.:-]{1,8}$/);
  const property = fc.property(namespaces, names, fc.constantFrom(...jobStates), ([bytes, end], name, state) => {
    const queue = { namespace: (binaryOf(bytes) + end) as Key, name };
    expect(parseRoute(new URL(queueHref(queue, state), 'http://node/').hash)).toEqual({ view: 'queue', queue, state });
  });
  await fc.assert(property, runs);
});

it('a bounded search for queues ends among keys without folders, and says so', async () => {
  let pages = 0;
  const keys = ({ limit }: { limit: number }) => {
    pages += 1;
    return Promise.resolve(Array.from({ length: pages > 5 ? 0 : limit }, (_, n) => `key${pages}-${n}`));
  };
  expect([await findQueues({ keys }, { pagesMax: 3 }), pages]).toEqual([{ queues: [], skipped: [''] }, 3]);
});

it('a JSON object has a cell for each field, and any other text has none', async () => {
  const property = fc.property(fc.oneof(fc.json(), fc.string()), (text) => {
    const cells = cellsOf(text);
    if (cells === undefined) expect(text).not.toMatch(/^\{".*":.*\}$/);
    else expect([...cells.keys()].sort()).toEqual(Object.keys(JSON.parse(text) as object).sort());
  });
  await fc.assert(property, runs);
  expect(() => cellsOf(`{"deep":${'['.repeat(100_000)}${']'.repeat(100_000)}}`)).not.toThrow();
});

it('every kind of key of a queue is recognized as one, also in a namespace', () => {
  const keys = new QueueKeys('mail');
  const all = [...folders.map((folder) => keys.shardOf('id').prefix(folder)), keys.schedule('a/b')];
  expect(all.map((key) => ownerOf(`shop/${key}` as Key))).toEqual(all.map(() => ({ type: 'queue', name: 'mail' })));
  expect(ownerOf('mail/jobs/{other.1}/id' as Key)).toBeUndefined();
});

it("a collection's catalog is recognized as one of its keys", () => {
  expect(ownerOf('shop/users/builds/catalog' as Key)).toEqual({ type: 'collection', name: 'users' });
});
