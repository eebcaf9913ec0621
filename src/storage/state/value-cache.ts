/**
 * Caches recently read values. A hit takes a tenth of the time of a LevelDB get. Only reads fill the cache, so it costs
 * writes nothing, and uses almost no memory on followers.
 *
 * Safety: a hit is never stale. Values are stored with their revision, and looked up by the key's newest header
 * (`HeaderCache`). Writes therefore need no invalidation, and no interleaving can bring back an old value.
 *
 * Values are appended to one ring buffer, which V8's garbage collector neither copies nor scans. A key has a pair of
 * slots in the index, and replaces the older key in it. With one slot, a listing of cached keys missed one in seven.
 */
import { viewOf, writeBytes } from '../../base/bytes.ts';
import type { RecordHeader, ValueRecord } from '../../core/kv/types.ts';
import { slotHash } from './slot-hash.ts';

/** The index has one slot for this many bytes of the buffer. */
const bytesPerSlot = 128;

export class ValueCache {
  /** Each entry is the key, the value and the content type. */
  readonly #bytes: Buffer;
  readonly #entryBytesMax: number;
  /** The next write position. Positions never wrap, so an overwritten entry is recognized by its distance. */
  #end = 1;
  /** Each slot's position in the ring, or 0 if it is empty. */
  readonly #positions: Float64Array;
  readonly #revisions: Float64Array;
  readonly #groups: Uint32Array;
  readonly #keyBytes: Uint16Array;
  readonly #typeBytes: Uint16Array;

  /** `bytesMax` includes keys; 0 disables the cache. An entry above `entryBytesMax` would evict too many. */
  constructor(bytesMax: number, entryBytesMax = 4096) {
    const slots = 2 * Math.ceil(bytesMax / bytesPerSlot / 2);
    // The kernel commits only the pages that are written.
    this.#bytes = Buffer.allocUnsafeSlow(bytesMax);
    this.#entryBytesMax = Math.min(entryBytesMax, bytesMax);
    this.#positions = new Float64Array(slots);
    this.#revisions = new Float64Array(slots);
    this.#groups = new Uint32Array(slots);
    this.#keyBytes = new Uint16Array(slots);
    this.#typeBytes = new Uint16Array(slots);
  }

  /** The record with this header, with a copy of its value, if cached. `group` is from `HeaderCache.newGroup`. */
  get(
    group: number,
    key: Uint8Array,
    { valueBytes, revision, incarnation, expiresAt }: RecordHeader,
  ): ValueRecord | undefined {
    const slot = this.#find(group, key, revision);
    if (slot < 0) return undefined;
    const from = ((this.#positions[slot] as number) % this.#bytes.length) + key.length;
    const value = Buffer.allocUnsafe(valueBytes);
    writeBytes(value, viewOf(this.#bytes, from, from + valueBytes), 0);
    const typeBytes = this.#typeBytes[slot] as number;
    const typeAt = from + valueBytes;
    const contentType = typeBytes === 0 ? '' : this.#bytes.toString('utf8', typeAt, typeAt + typeBytes);
    return { value, contentType, revision, incarnation, expiresAt };
  }

  has(group: number, key: Uint8Array, { revision }: RecordHeader): boolean {
    return this.#find(group, key, revision) >= 0;
  }

  put(group: number, key: Uint8Array, { value, contentType, revision }: ValueRecord): void {
    const typeBytes = contentType === '' ? 0 : Buffer.byteLength(contentType);
    const bytes = key.length + value.length + typeBytes;
    if (bytes > this.#entryBytesMax) return;
    const slot = this.#slotFor(group, key);
    const { length } = this.#bytes;
    // An entry never wraps around, so skip the rest of the buffer if it does not fit.
    const left = length - (this.#end % length);
    if (bytes > left) this.#end += left;
    const at = this.#end % length;
    writeBytes(this.#bytes, key, at);
    writeBytes(this.#bytes, value, at + key.length);
    if (typeBytes > 0) this.#bytes.write(contentType, at + key.length + value.length, typeBytes, 'utf8');
    this.#positions[slot] = this.#end;
    this.#revisions[slot] = revision;
    this.#groups[slot] = group;
    this.#keyBytes[slot] = key.length;
    this.#typeBytes[slot] = typeBytes;
    this.#end += bytes;
  }

  /** The slot that holds this revision of the key, or -1. */
  #find(group: number, key: Uint8Array, revision: number): number {
    if (this.#positions.length === 0) return -1;
    const first = this.#slotOf(group, key);
    if (this.#revisions[first] === revision && this.#holds(first, group, key)) return first;
    const second = first ^ 1;
    return this.#revisions[second] === revision && this.#holds(second, group, key) ? second : -1;
  }

  /** The slot of the key's pair that holds the key already, or else the older one. */
  #slotFor(group: number, key: Uint8Array): number {
    const first = this.#slotOf(group, key);
    const second = first ^ 1;
    if (this.#holds(first, group, key)) return first;
    if (this.#holds(second, group, key)) return second;
    return (this.#positions[first] as number) <= (this.#positions[second] as number) ? first : second;
  }

  #holds(slot: number, group: number, key: Uint8Array): boolean {
    const position = this.#positions[slot] as number;
    if (position === 0 || this.#end - position > this.#bytes.length || this.#groups[slot] !== group) return false;
    return this.#keyBytes[slot] === key.length && this.#hasKey(position % this.#bytes.length, key);
  }

  #hasKey(at: number, key: Uint8Array): boolean {
    for (let index = 0; index < key.length; index += 1) {
      if (this.#bytes[at + index] !== key[index]) return false;
    }
    return true;
  }

  #slotOf(group: number, key: Uint8Array): number {
    return slotHash(group, key) % this.#positions.length;
  }
}
