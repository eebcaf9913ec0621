/** Deletes keys under a prefix in two passes, so that the user can confirm the first, and the second never exceeds it. */
import { FlotillaError, type DeleteResult, type Key, type Store } from '../../client/connect.ts';
import { KeySet } from './key-set.ts';

export interface PruneScope {
  readonly prefix: string;
  /** The keys of an import. They are spared, and so are leased keys, which a backup never has. Without it, none is. */
  readonly imported?: KeySet;
  /** Keeps a key that is written after it was counted. Otherwise it is deleted, so that no key in use survives. */
  readonly keepChanged?: boolean | undefined;
}

/** The keys to delete. */
export interface Surplus {
  readonly scope: PruneScope;
  readonly keys: number;
  /** The number of keys that are spared for their lease. */
  readonly leased: number;
  readonly first: Key | undefined;
  readonly last: Key | undefined;
  /** See `countedForm`. */
  readonly counted: KeySet;
}

export interface Pruned {
  readonly deleted: number;
  /** The number of keys that stay because they were created, or with `keepChanged` written, after their count. */
  readonly kept: number;
}

interface PruneCandidate {
  readonly key: Key;
  readonly etag: string;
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
    surplus.counted.add(countedForm(candidate, scope));
  }
  return surplus;
}

/** Deletes only keys that `findSurplus` has counted. */
export async function deleteSurplus(store: Store, { scope, counted }: Surplus): Promise<Pruned> {
  const pruned = { deleted: 0, kept: 0 };
  const wave: PruneCandidate[] = [];
  // Safety: a key may also change between the second scan and its delete, so that requires the counted version.
  const remove = ({ key, etag }: PruneCandidate): Promise<DeleteResult> =>
    store.delete(key, scope.keepChanged === true ? { ifMatch: etag } : {});
  const flush = async (): Promise<void> => {
    for (const result of await Promise.allSettled(wave.splice(0).map(remove))) {
      if (result.status === 'fulfilled') pruned.deleted += Number(result.value.deleted);
      else if (result.reason instanceof FlotillaError && result.reason.code === 'precondition_failed') pruned.kept += 1;
      else throw result.reason;
    }
  };
  for await (const candidate of candidates(store, scope)) {
    if (candidate.isSpared) continue;
    if (!counted.has(countedForm(candidate, scope))) pruned.kept += 1;
    else if (wave.push(candidate) === deletesAtOnce) await flush();
  }
  await flush();
  return pruned;
}

async function* candidates(store: Store, { prefix, imported }: PruneScope): AsyncGenerator<PruneCandidate> {
  // Only an import spares leased keys. A snapshot would hide a lease that a key gains during a long prune.
  const entries = store.scan({ prefix, keysOnly: true, metadata: imported !== undefined, consistency: 'latest' });
  for await (const { key, etag, metadata } of entries) {
    if (imported?.has(Buffer.from(key)) !== true) yield { key, etag, isSpared: metadata?.leased === true };
  }
}

/** The key, which `keepChanged` puts after its ETag. An ETag ends with its second quote, so the result is unambiguous. */
function countedForm({ key, etag }: PruneCandidate, { keepChanged }: PruneScope): Buffer {
  return keepChanged === true ? Buffer.concat([Buffer.from(etag), Buffer.from(key)]) : Buffer.from(key);
}
