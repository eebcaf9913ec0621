/**
 * The writes of one call of a collection. They reach the transaction together at the end, so a call that is refused
 * leaves nothing there, and no other call sees a part of it.
 *
 * Safety: a draft lives within one turn of `inOrder`, so no other call of a collection changes what it has read.
 */
import type { Entry, Tx } from '../../client/connect.ts';
import type { Encoded } from '../common/codec.ts';
import { asJson } from '../common/json.ts';
import { allOrNothing } from '../common/transactions.ts';
import { recordExpiry, ttlsOf } from './expiry.ts';
import { withVersion } from './versions.ts';

/** What a write needs to know about a key. As in a transaction, one that has been written has an empty ETag. */
export type SeenEntry = Pick<Entry, 'text' | 'etag' | 'expiresAt'>;

export interface EntryReader {
  get(key: string): Promise<SeenEntry | undefined>;
}

export interface DraftWrite {
  readonly key: string;
  /** The JSON. Without it, the key is deleted. */
  readonly text?: string;
  /** The time that the key has left. With `keepTtl`, it may be unknown. */
  readonly ttlMs?: number | undefined;
  readonly keepTtl?: boolean;
}

export class WriteDraft implements EntryReader {
  readonly tx: Tx;
  readonly #writes: DraftWrite[] = [];
  readonly #latest = new Map<string, DraftWrite>();
  readonly #listeners: (() => void)[] = [];
  readonly #results: (Encoded<unknown> & { readonly key: string })[] = [];

  constructor(tx: Tx) {
    this.tx = tx;
  }

  async get(key: string): Promise<SeenEntry | undefined> {
    const write = this.#latest.get(key);
    if (write === undefined) return this.tx.get(key);
    const { text, ttlMs } = write;
    if (text === undefined) return undefined;
    return { text: () => text, etag: '', expiresAt: ttlMs === undefined ? undefined : new Date(Date.now() + ttlMs) };
  }

  add(write: DraftWrite): void {
    this.#writes.push(write);
    this.#latest.set(write.key, write);
  }

  onApplied(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** The call returns this value for the record at `key`, so it needs the record's version. */
  addResult(key: string, encoded: Encoded<unknown>): void {
    this.#results.push({ key, ...encoded });
  }

  /** Writes before it returns. Fails if the transaction has no room for all the writes. */
  async apply(): Promise<void> {
    const { tx } = this;
    allOrNothing(tx, () => {
      for (const write of this.#writes) {
        if (write.text === undefined) tx.delete(write.key);
        else tx.set(write.key, write.text, putOptionsOf(write));
      }
    });
    for (const { key, ttlMs } of this.#writes) if (ttlMs !== undefined) ttlsOf(tx).remember(key, ttlMs);
    for (const listener of this.#listeners) listener();
    if (this.#results.length === 0) return;
    // This takes no request. A value that a later write of the same call has replaced never gets a version.
    const entries = await tx.getMany(this.#results.map(({ key }) => key));
    for (const [at, { value, text }] of this.#results.entries()) {
      withVersion(value, entries[at]?.text() === text ? entries[at] : { etag: '' });
    }
  }
}

export function putOptionsOf({ ttlMs, keepTtl }: DraftWrite): { contentType: string; ttl?: string; keepTtl?: true } {
  return { ...asJson, ...(keepTtl === true ? { keepTtl } : recordExpiry(ttlMs)) };
}
