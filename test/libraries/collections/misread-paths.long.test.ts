/** Indexes that earlier versions have built on a path that they read differently. */
import { randomUUID } from 'node:crypto';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { maybePartOf } from '../../../src/libraries/collections/key-parts.ts';
import { indexKeys } from '../../../src/libraries/collections/layout.ts';
import type { Store } from '../../../src/client/connect.ts';
import { intercepted } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';

let root: Store;
let store: Store;
useTemporaryStore((own) => (root = own));
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

describe('an index that version 0.4 has built', () => {
  const track = z.object({ length: z.number().optional() });
  const schema = z.object({ tracks: z.array(track).or(track) });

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

  it('is built again before it reports that the real values are not unique', async () => {
    const { albums } = await released([{ length: 200 }], { unique: true });
    await store.setJson('albums/records/b', { tracks: [{ length: 200 }, { length: 300 }] });
    await expect(albums.buildIndexes()).rejects.toMatchObject({ code: 'duplicate' });
    expect((await albums.by('length').get(300))?.id).toBe('b');
  });

  it('is refused until a build if it holds the size of the array that it expands', async () => {
    const { albums } = await released([{}]);
    await expect(albums.by('length').get(1)).rejects.toMatchObject({ code: 'index_not_built' });
    await albums.buildIndexes();
    expect(await albums.by('length').get(1)).toBeUndefined();
  });

  it('stays usable if its path leads through no array', async () => {
    const { albums } = await released({ length: 1 });
    expect((await albums.by('length').get(1))?.id).toBe('a');
  });
});

describe.each([{}, { ownFields: 'built' }])('a released index of sizes with the marks %j', (marks) => {
  const schema = z.record(z.string(), z.any());
  const size = { fields: ['tracks.length'] } as const;
  const { buildKey } = indexKeys('albums', 'size', size);
  const declare = (own = store) => collection(own, 'albums', { schema, indexes: { size } });
  const single = { tracks: [{ length: 200 }] };

  beforeEach(async () => {
    await declare().insert('a', { tracks: [] });
    await declare().insert('b', single);
    await store.setJson(buildKey, { built: true, ...marks }, { contentType: 'application/json; version=2' });
  });

  it('works without a build if it is complete, and is checked once', async () => {
    const scan = vi.fn<(send: () => unknown, range: { prefix: string }) => unknown>((send) => send());
    const own = intercepted(store, { scan });
    const pages = await Promise.all([0, 1].map((equals) => declare(own).by('size').page({ equals })));
    expect(pages).toMatchObject([{ entries: [{ id: 'a' }] }, { entries: [{ id: 'b' }] }]);
    expect(scan.mock.calls.filter(([, { prefix }]) => prefix === 'albums/records/')).toHaveLength(1);
  });

  it('is refused until the next build if it lacks a record', async () => {
    await store.setJson('albums/records/c', single);
    const albums = declare();
    await expect(albums.by('size').get(1)).rejects.toMatchObject({ code: 'index_not_built' });
    await albums.buildIndexes();
    expect(await albums.by('size').count({ equals: 1 })).toBe(2);
    expect(await store.getJson(buildKey)).toEqual({ built: true, arraySizes: 'built' });
  });

  it('is not refused because a record changes during the check', async () => {
    const getMany = (send: () => unknown) => declare().set('b', { tracks: [] }).then(send);
    expect(await declare(intercepted(store, { getMany })).by('size').count({ equals: 0 })).toBe(2);
  });

  it('is refused until the next build if it is too large to check', async () => {
    await store.setJson('albums/records/0', {});
    const { entries } = await store.page({ prefix: 'albums/records/0' });
    const own = intercepted(store, { scan: () => Array.from({ length: 20_000 }, () => entries[0]) });
    await expect(declare(own).by('size').page()).rejects.toMatchObject({ code: 'index_not_built' });
    await declare().buildIndexes();
    expect((await declare().by('size').page()).entries).toHaveLength(2);
  });
});
