/** Deletes keys under a prefix in two passes, so that the user can confirm the first, and the second never exceeds it. */
import type { Key, Store } from '../connect.ts';
import { KeySet } from './key-set.ts';

export interface PruneScope {
  readonly prefix: string;
  /** The keys of an import. They are spared, and so are leased keys, which a backup never has. Without it, none is. */
  readonly imported?: KeySet;
}

/** The keys to delete. */
export interface Surplus {
  readonly scope: PruneScope;
  readonly keys: number;
  /** The number of keys that are spared for their lease. */
  readonly leased: number;
  readonly first: Key | undefined;
  readonly last: Key | undefined;
  readonly counted: KeySet;
}

export interface Pruned {
  readonly deleted: number;
  /** The number of keys that stay because they were created after `findSurplus` had passed them. */
  readonly kept: number;
}

interface PruneCandidate {
  readonly key: Key;
  readonly isSpared: boolean;
}

const deletesAtOnce = 1000;

export async function findSurplus(store: Store, scope: PruneScope): Promise<Surplus> {
  const surplus: { -readonly [Name in keyof Surplus]: Surplus[Name] } = {
    scope,
    keys: 0,
    leased: 0,
    first: undefined,
    last: undefined,
    counted: new KeySet(),
  };
  for await (const candidate of candidates(store, scope)) {
    surplus[candidate.isSpared ? 'leased' : 'keys'] += 1;
    if (candidate.isSpared) continue;
    surplus.first ??= candidate.key;
    surplus.last = candidate.key;
    surplus.counted.add(Buffer.from(candidate.key));
  }
  return surplus;
}

/** Deletes only keys that `findSurplus` has counted, but whatever their value is now: one in use must not survive. */
export async function deleteSurplus(store: Store, { scope, counted }: Surplus): Promise<Pruned> {
  const pruned = { deleted: 0, kept: 0 };
  const wave: Key[] = [];
  const flush = async (): Promise<void> => {
    for (const result of await Promise.allSettled(wave.splice(0).map((key) => store.delete(key)))) {
      if (result.status === 'rejected') throw result.reason;
      pruned.deleted += Number(result.value.deleted);
    }
  };
  for await (const { key, isSpared } of candidates(store, scope)) {
    if (isSpared) continue;
    if (!counted.has(Buffer.from(key))) pruned.kept += 1;
    else if (wave.push(key) === deletesAtOnce) await flush();
  }
  await flush();
  return pruned;
}

async function* candidates(store: Store, { prefix, imported }: PruneScope): AsyncGenerator<PruneCandidate> {
  // Older nodes cannot list metadata, so it is requested only where leases matter.
  const entries = store.scan({ prefix, keysOnly: true, metadata: imported !== undefined });
  for await (const { key, metadata } of entries) {
    if (imported?.has(Buffer.from(key)) !== true) yield { key, isSpared: metadata?.leased === true };
  }
}
