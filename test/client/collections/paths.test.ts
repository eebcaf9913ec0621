/** Indexed fields that are named like a property of an array, a string or every object. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/client/collections/collection.ts';
import { withFieldOf } from '../../../src/client/collections/fields.ts';
import { maybePartOf } from '../../../src/client/collections/key-parts.ts';
import { indexKeys } from '../../../src/client/collections/layout.ts';
import type { Store } from '../../../src/client/connect.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';

function indexed(field: string, record: unknown, { multiEntry }: { multiEntry: boolean }): unknown[] {
  const index = indexKeys('albums', 'index', { fields: [field], multiEntry });
  expect(index.issuesOf('id', record)).toEqual([]);
  return index.entriesOf('id', record).flatMap((entry) => index.valuesOf('id', record, entry));
}

it.each<[string, unknown, unknown[]]>([
  ['a.length', [{ length: 200 }, {}, { length: 300 }], [200, 300]],
  ['a.length', [[{ length: 200 }]], [200]],
  ['a.length.ms', [{ length: { ms: 200 } }], [200]],
  ['a.b.length', [{ b: [{ length: 200 }] }, { b: [] }], [200]],
  ['a.length', [], []],
  ['a.length', [{}], []],
  ['a.length', ['text'], []],
  ['a.length', 'text', []],
  ['a.0', 'text', []],
  ['a.0', [{ 0: 5 }, { 0: 6 }], [5, 6]],
  ['a.0', [{ 1: 5 }], []],
  ['a.0', [5, 6], [5]],
  ['a.constructor', [{ constructor: 'Lotus' }, {}], ['Lotus']],
  ['a.constructor.name', {}, []],
  ['a.__proto__.length', [], []],
  ['a.getTime', new Date(0), []],
])('indexes the elements at %s of %j as %j', (field, a, values) => {
  expect(indexed(field, { a }, { multiEntry: true })).toEqual(values);
});

it.each<[string, unknown, unknown[]]>([
  ['a.length', { length: 200 }, [200]],
  ['a.length', [{ length: 200 }], []],
  ['a.length', ['x', 'y'], [2]],
  ['a.0.name', [{ name: 'x' }, { name: 'y' }], ['x']],
])('indexes the single value at %s of %j as %j', (field, a, values) => {
  expect(indexed(field, { a }, { multiEntry: false })).toEqual(values);
});

it('does not replace a stored field with an inherited property in a build', () => {
  expect(JSON.stringify(withFieldOf({}, { constructor: 'Lotus' }, 'constructor'))).toBe('{"constructor":"Lotus"}');
});

describe('an index that version 0.4 has built', () => {
  const track = z.object({ length: z.number() });
  const schema = z.object({ tracks: z.array(track).or(track) });
  let root: Store;
  let store: Store;
  useTemporaryStore((own) => (root = own));
  beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

  /** The record `a` has an entry for the value 1. */
  async function released(tracks: unknown, { unique = false, state = {} } = {}) {
    const definition = { fields: ['tracks.length'], multiEntry: true, unique } as const;
    const { prefix, buildKey } = indexKeys('albums', 'length', definition);
    await store.setJson('albums/records/a', { tracks });
    await store.setJson(`${prefix}${maybePartOf(1)}!${unique ? '' : 'a'}`, 'a');
    await store.setJson(buildKey, { built: true, ...state }, { contentType: 'application/json; version=2' });
    return { albums: collection(store, 'albums', { schema, indexes: { length: definition } }), prefix, buildKey };
  }

  it.each([{}, { position: { pass: 'entries' } }])('is built again, once, from the state %j', async (state) => {
    const { albums, prefix, buildKey } = await released([{ length: 200 }], { state });
    await expect(albums.by('length').get(200)).rejects.toMatchObject({ code: 'index_not_built' });
    await albums.buildIndexes();
    expect((await albums.by('length').get(200))?.id).toBe('a');
    expect(await store.count({ prefix })).toBe(1);
    const built = await store.get(buildKey);
    await albums.buildIndexes();
    expect((await store.get(buildKey))?.etag).toBe(built?.etag);
  });

  it('blocks no write, and does not count an entry that is left', async () => {
    const { albums } = await released([{ length: 200 }], { unique: true });
    await albums.delete('a');
    expect(await albums.by('length').count({ equals: 1 })).toBe(0);
    await albums.insert('b', { tracks: [{ length: 1 }] });
  });

  it('lets a program start although the real values are not unique', async () => {
    const { albums } = await released([{ length: 200 }], { unique: true });
    await store.setJson('albums/records/b', { tracks: [{ length: 200 }, { length: 300 }] });
    await albums.buildIndexes();
    expect((await albums.by('length').get(300))?.id).toBe('b');
  });

  it('stays usable if its path leads through no array', async () => {
    const { albums } = await released({ length: 1 });
    expect((await albums.by('length').get(1))?.id).toBe('a');
  });
});
