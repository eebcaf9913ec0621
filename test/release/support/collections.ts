/** The collections that the tests of stored keys and of mixed applications share. */
import { expect } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { all } from '../../client/support/intercepted.ts';

export const schema = z.looseObject({
  email: z.string(),
  team: z.string(),
  profile: z.object({ nick: z.string() }).optional(),
});
export const indexes = { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } } as const;

export async function expectAgreement(store: Store): Promise<void> {
  const records = await all(collection(store, 'users', { schema }).list());
  const expected = records.flatMap(({ id, value }) => [
    `users/index/team/s:${value.team}!${id}`,
    `users/unique/email/s:${value.email}!`,
  ]);
  const entries = [...(await all(store.scan('users/index/'))), ...(await all(store.scan('users/unique/')))];
  expect(entries.map(({ keyText }) => keyText)).toEqual(expected.toSorted());
}

export const sizeOptions = {
  // The types refuse these paths, but JavaScript can use them.
  schema: z.any() as z.ZodType<Record<string, string | number>>,
  indexes: {
    popular: { fields: ['tags', 'likes.length'], multiEntry: true },
    size: { fields: ['tracks.length'] },
    replies: { fields: ['comments.replies.length'], multiEntry: true },
  } as const,
};

export const sizedAlbums = (store: Store) => collection(store, 'albums', sizeOptions);

export const sizeCounts = (albums: ReturnType<typeof sizedAlbums>) => [
  albums.by('popular').count({ equals: ['js', 2] }),
  albums.by('size').count({ equals: 1 }),
  albums.by('replies').count({ equals: 1 }),
];
