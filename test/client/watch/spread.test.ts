/** How the watches of a store spread over scripted nodes at several distances. */
import { afterEach, expect, it } from 'vitest';
import { fixDistances } from '../support/fixed-distances.ts';
import { bookmark } from '../support/stub-node.ts';
import { closeAll, storeOf, watchStub } from './watch-stub.ts';

afterEach(closeAll);

/** The number of watches on each node, after twelve have started. A node is crowded from its third. */
async function spreadOver(roundTripsMs: number[]): Promise<number[]> {
  const nodes = await Promise.all(
    roundTripsMs.map(() =>
      watchStub((_, count) => (response) => {
        response.writeHead(200, { 'Flotilla-Node': 'stub', 'Flotilla-Watch-Load': count < 3 ? 'low' : 'high' });
        response.write(`${JSON.stringify(bookmark('c0'))}\n`);
      }),
    ),
  );
  const urls = nodes.map(({ url }) => url);
  fixDistances((url) => roundTripsMs[urls.indexOf(url)]!);
  const store = storeOf(urls, { timeoutMs: 30_000 });
  for (let count = 0; count < 12; count += 1)
    await store.watch({ key: 'k', bookmarks: true })[Symbol.asyncIterator]().next();
  return nodes.map(({ watches }) => watches().length);
}

it('watches stay on the nearest node until it is crowded, and then use nodes that seem a little farther', async () => {
  expect(await spreadOver([1, 9, 9])).toEqual([6, 3, 3]);
});

it('a much farther node gets no watch, even if the near ones are crowded', async () => {
  expect((await spreadOver([1, 9, 80]))[2]).toBe(0);
});
