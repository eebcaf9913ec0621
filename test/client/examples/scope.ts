/** What an example may use without declaring it. The examples of `collection` and `queue` show the same declarations. */
import type { Store } from 'flotilla';
import { collection } from 'flotilla/collections';
import { queue } from 'flotilla/queue';
import { z } from 'zod';

export type Scope = ReturnType<typeof scopeOf>;

export function scopeOf(store: Store) {
  const users = collection(store, 'users', {
    schema: z.object({ name: z.string(), age: z.number() }),
    indexes: { name: { fields: ['name'], unique: true }, age: { fields: ['age'] } },
  });
  const emails = queue<{ to: string }>(store, 'emails', { attempts: 5, keepFor: '1h' });
  return { store, users, emails };
}
