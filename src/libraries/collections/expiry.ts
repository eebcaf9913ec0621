/** Keeps the index entries of a record with a TTL alive for longer than the record. */
import { ttlMsMax } from '../../api/ttl.ts';
import type { CallOptions, Entry, ScanEntry, ScanKey, Tx } from '../../client/connect.ts';
import { latest } from '../common/latest.ts';
import type { CollectionDefinition } from './definition.ts';

/**
 * An entry outlives its record by this much, because each partition expires keys by its own clock. An entry without its
 * record is ignored, whereas a record without its entry would lose its unique value.
 */
export const entryGraceMs = 5 * 60_000;
/** The records on each side of a key whose TTLs are read with its own. */
const neighbours = 500;
/** Two reads report one expiry time differently, because each converts it to wall time. */
const expiryJitterMs = 1000;

export function recordExpiry(ttlMs: number | undefined): { ttl?: string } {
  return ttlMs === undefined ? {} : { ttl: `${Math.min(Math.ceil(ttlMs), ttlMsMax)}ms` };
}

export function entryExpiry(recordTtlMs: number | undefined): { ttl?: string } {
  return recordExpiry(entryTtlMs(recordTtlMs));
}

export function entryTtlMs(recordTtlMs: number | undefined): number | undefined {
  return recordTtlMs === undefined ? undefined : recordTtlMs + entryGraceMs;
}

type RecordVersion = Pick<Entry, 'etag' | 'expiresAt'>;

const knownTtls = new WeakMap<Tx, KnownTtls>();

export function ttlsOf(tx: Tx): KnownTtls {
  return knownTtls.getOrInsertComputed(tx, () => new KnownTtls(tx));
}

/**
 * The TTLs that the records of one transaction have left. Only a scan reports them without relying on a wall clock, and
 * a transaction may make just 100 scans. So after its first, the TTLs are read outside it, for many records at once.
 *
 * Safety: such a TTL counts only for the version that the transaction has read, and the commit compares that version.
 * A TTL that was read earlier is too long, which only makes an entry outlive its record by more.
 */
class KnownTtls {
  readonly #tx: Tx;
  readonly #written = new Map<string, number>();
  readonly #scanned = new Map<string, ScanKey>();
  #hasScanned = false;

  constructor(tx: Tx) {
    this.#tx = tx;
  }

  /** Call it after writing a key that expires. */
  remember(key: string, leftMs: number): void {
    this.#written.set(key, leftMs);
  }

  async leftMs(definition: CollectionDefinition, key: string, stored: RecordVersion): Promise<number> {
    const written = this.#written.get(key);
    if (written !== undefined) return written;
    if (this.#hasScanned && !this.#scanned.has(key)) await this.#scanAround(definition, key);
    this.#hasScanned = true;
    const scanned = this.#scanned.get(key);
    const current = scanned !== undefined && isSameVersion(scanned, stored) ? scanned : await this.#scanInside(key);
    // Without it, the record has just expired, so the transaction will run again.
    return current?.metadata?.ttlMs ?? 0;
  }

  async #scanInside(key: string): Promise<ScanKey | undefined> {
    const [found] = await Array.fromAsync(this.#tx.scan(key, { limit: 1, keysOnly: true, metadata: true }));
    return found;
  }

  async #scanAround({ store, records }: CollectionDefinition, key: string): Promise<void> {
    const range = { prefix: records.prefix, limit: neighbours, keysOnly: true, metadata: true, ...latest } as const;
    const sides = await Promise.all([
      store.outsideTransaction(() => Array.fromAsync(store.scan({ ...range, start: key }))),
      store.outsideTransaction(() => Array.fromAsync(store.scan({ ...range, end: key, reverse: true }))),
    ]);
    for (const found of sides.flat()) this.#scanned.set(found.keyText, found);
  }
}

/** A record that the transaction has written has no ETag, but keeps its expiry time. */
function isSameVersion(scanned: ScanKey, stored: RecordVersion): boolean {
  if (stored.etag !== '') return scanned.etag === stored.etag;
  return Math.abs(Number(scanned.expiresAt) - Number(stored.expiresAt)) <= expiryJitterMs;
}

/**
 * Drops those of a transaction's scanned entries whose records have expired. It reads them outside the transaction,
 * which may read only 1,000 keys.
 *
 * Safety: a write that creates such a record again also writes or leaves its entry. If it writes it, the scan conflicts.
 * If it leaves it, the record has another value.
 */
export async function withoutExpired(
  { store, records }: CollectionDefinition,
  entries: ScanEntry[],
  call: CallOptions,
): Promise<ScanEntry[]> {
  const suspects = entries.filter(({ etag, metadata }) => etag !== '' && (metadata?.ttlMs ?? Infinity) <= entryGraceMs);
  if (suspects.length === 0) return entries;
  const keys = suspects.map((entry) => records.keyOf(entry.json<string>()));
  const found = await store.outsideTransaction(() => store.getMany(keys, { ...call, atomic: false }));
  const expired = new Set(suspects.filter((_, at) => found[at] === undefined));
  return entries.filter((entry) => !expired.has(entry));
}
