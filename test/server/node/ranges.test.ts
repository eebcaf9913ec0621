/** Range comparisons on whole nodes: what a mark covers, and the rules of validation. */
import { expect, test } from 'vitest';
import { put } from '../../core/kv/partition.ts';
import { commit, fill, scan } from './range-world.ts';
import { start } from './transaction-world.ts';

test('a transaction commits while its range is unchanged, and takes the other branch afterwards', async () => {
  const { client, other, keys } = await start();
  await fill(client, keys);
  const page = await scan(client, 'k');
  expect(page.keys).toEqual(keys.toSorted());
  expect(await commit(other, [page.mark])).toBe(true);
  expect(await commit(other, [page.mark], { then: [put('k-new', '1')] })).toBe(true);
  expect(await commit(other, [page.mark], { then: [put('then', '1')], otherwise: [put('else', '1')] })).toBe(false);
  expect(await client.values(['k-new', 'then', 'else'])).toEqual(['1', undefined, '1']);
  expect((await scan(client, 'k', { snapshot: true })).keys).toHaveLength(4);
});
