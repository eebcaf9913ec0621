/** The table of recent writers. */
import { expect, test } from 'vitest';
import { RecentWriters, writeIdOf } from '../../../../src/server/service/diagnosis/recent-writers.ts';

const app = { tokenId: '', address: '10.0.0.1', client: 'app' };
const operator = { tokenId: '', address: '10.0.0.2', client: '' };
const id = (key: string, revision: number) => writeIdOf({ key: Buffer.from(key), revision });

test('a write is found only by its own key and revision, also within a tag', () => {
  const writers = new RecentWriters();
  writers.add(app, Buffer.from('{t}a'), 5);
  writers.add(operator, Buffer.from('{t}b'), 5);
  expect(writers.find([id('{t}a', 5), id('{t}b', 5), id('{t}a', 6), id('{t}c', 5)])).toEqual([
    app,
    operator,
    null,
    null,
  ]);
});

test('a flood displaces its own oldest writes, and not those of another caller or folder', () => {
  const writers = new RecentWriters();
  const key = Buffer.from('session/1');
  writers.add(operator, key, 1);
  writers.add(app, Buffer.from('config/limit'), 2);
  for (let revision = 3; revision <= 300_000; revision += 1) writers.add(app, key, revision);
  expect(writers.find([id('session/1', 1), id('config/limit', 2)])).toEqual([operator, app]);
  expect(writers.find([168_000, 170_000, 300_000].map((at) => id('session/1', at)))).toEqual([null, app, app]);
});
