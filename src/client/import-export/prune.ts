/** Finds and deletes the keys under a prefix that an import does not have. */
import { hash, randomBytes } from 'node:crypto';
import { FlotillaError, type Key, type Store } from '../connect.ts';

export interface Surplus {
  readonly keys: number;
  /** They are spared, because a backup never has them. */
  readonly leased: number;
  readonly first: Key | undefined;
  readonly last: Key | undefined;
}

const deletesAtOnce = 1000;

/** A set of keys in 8 bytes each. A collision of their salted hashes could only spare a key. */
export class KeySet {
  readonly #salt = randomBytes(16);
  #hashes = new BigUint64Array(1024);
  #size = 0;
  #isSorted = true;

  add(key: Uint8Array): void {
    if (this.#size === this.#hashes.length) {
      const larger = new BigUint64Array(2 * this.#size);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }
    this.#hashes[this.#size] = this.#hashOf(key);
    this.#size += 1;
    this.#isSorted = false;
  }

  has(key: Uint8Array): boolean {
    if (!this.#isSorted) this.#hashes.subarray(0, this.#size).sort();
    this.#isSorted = true;
    const wanted = this.#hashOf(key);
    let low = 0;
    for (let high = this.#size; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#hashes[middle] as bigint) < wanted) low = middle + 1;
      else high = middle;
    }
    return low < this.#size && this.#hashes[low] === wanted;
  }

  #hashOf(key: Uint8Array): bigint {
    return hash('sha256', Buffer.concat([this.#salt, key]), 'buffer').readBigUInt64BE();
  }
}

export async function findSurplus(store: Store, prefix: string, kept: KeySet): Promise<Surplus> {
  const surplus: { -readonly [Name in keyof Surplus]: Surplus[Name] } = {
    keys: 0,
    leased: 0,
    first: undefined,
    last: undefined,
  };
  for await (const { key, isLeased } of lacking(store, prefix, kept)) {
    surplus[isLeased ? 'leased' : 'keys'] += 1;
    if (isLeased) continue;
    surplus.first ??= key;
    surplus.last = key;
  }
  return surplus;
}

/** Resolves with the number of deleted keys. A key that is written after the scan has listed it stays. */
export async function deleteSurplus(store: Store, prefix: string, kept: KeySet): Promise<number> {
  let deleted = 0;
  const wave: { readonly key: Key; readonly etag: string }[] = [];
  const flush = async (): Promise<void> => {
    const deletes = wave.splice(0).map(({ key, etag }) => store.delete(key, { ifMatch: etag }));
    for (const result of await Promise.allSettled(deletes)) {
      if (result.status === 'fulfilled') deleted += Number(result.value.deleted);
      else if (!(result.reason instanceof FlotillaError && result.reason.code === 'precondition_failed'))
        throw result.reason;
    }
  };
  for await (const item of lacking(store, prefix, kept)) {
    if (!item.isLeased && wave.push(item) === deletesAtOnce) await flush();
  }
  await flush();
  return deleted;
}

async function* lacking(
  store: Store,
  prefix: string,
  kept: KeySet,
): AsyncGenerator<{ readonly key: Key; readonly etag: string; readonly isLeased: boolean }> {
  for await (const { key, etag, metadata } of store.scan({ prefix, keysOnly: true, metadata: true })) {
    if (!kept.has(Buffer.from(key))) yield { key, etag, isLeased: metadata?.leased === true };
  }
}
