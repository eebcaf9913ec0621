/**
 * Caches recently read values. A hit takes a tenth of the time of a LevelDB get. Only reads fill the cache, so it costs
 * writes nothing, and uses almost no memory on followers.
 *
 * Safety: a hit is never stale. Values are stored with their revision, and looked up by the key's newest header
 * (`HeaderCache`). Writes therefore need no invalidation, and no interleaving can bring back an old value.
 *
 * Values are appended to one ring buffer, which V8's garbage collector neither copies nor scans. A key has a set of
 * slots in the index, and replaces the oldest key in it. With only two slots, a listing of keys that fill half of the
 * buffer would miss some on every page, and each miss would evict another of them.
 */
import { copyOfBytes } from '../../base/bytes.ts';
import type { RecordHeader, ValueRecord } from '../../core/kv/types.ts';
import { cacheHash } from './cache-hash.ts';

/** The index has one slot for this many bytes of the buffer. */
const bytesPerSlot = 128;
/** The offsets of a slot's fields. `position` is 0 in an empty slot, and `offset` is the position within the buffer. */
const Field = { position: 0, revision: 8, offset: 16, group: 20, keyBytes: 24, typeBytes: 26 } as const;
const slotBytes = 28;
const setSlots = 4;
const setBytes = setSlots * slotBytes;

export class ValueCache {
  /** Each entry is the key, the value and the content type. */
  readonly #bytes: Buffer;
  readonly #entryBytesMax: number;
  /** The next write position. Positions never wrap, so an overwritten entry is recognized by its distance. */
  #end = 1;
  readonly #sets: number;
  /** The fields of each slot, side by side, so that a lookup misses the CPU's cache once. */
  readonly #fields: DataView;

  /** `bytesMax` includes keys; 0 disables the cache. An entry above `entryBytesMax` would evict too many. */
  constructor(bytesMax: number, entryBytesMax = 4096) {
    this.#sets = Math.ceil(bytesMax / bytesPerSlot / setSlots);
    // The kernel commits only the pages that are written.
    this.#bytes = Buffer.allocUnsafeSlow(bytesMax);
    this.#entryBytesMax = Math.min(entryBytesMax, bytesMax);
    this.#fields = new DataView(new ArrayBuffer(this.#sets * setBytes));
  }

  /** The record with this header, with a copy of its value, if cached. `group` is from `HeaderCache.newGroup`. */
  get(
    group: number,
    key: Uint8Array,
    { valueBytes, revision, generation, expiresAt }: RecordHeader,
  ): ValueRecord | undefined {
    const slot = this.#find(group, key, revision);
    if (slot < 0) return undefined;
    const from = this.#fields.getUint32(slot + Field.offset) + key.length;
    const value = copyOfBytes(this.#bytes.subarray(from, from + valueBytes));
    const typeBytes = this.#fields.getUint16(slot + Field.typeBytes);
    const typeAt = from + valueBytes;
    const contentType = typeBytes === 0 ? '' : this.#bytes.toString('utf8', typeAt, typeAt + typeBytes);
    return { value, contentType, revision, generation, expiresAt };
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
    this.#bytes.set(key, at);
    this.#bytes.set(value, at + key.length);
    if (typeBytes > 0) this.#bytes.write(contentType, at + key.length + value.length, typeBytes, 'utf8');
    const fields = this.#fields;
    fields.setFloat64(slot + Field.position, this.#end);
    fields.setFloat64(slot + Field.revision, revision);
    fields.setUint32(slot + Field.offset, at);
    fields.setUint32(slot + Field.group, group);
    fields.setUint16(slot + Field.keyBytes, key.length);
    fields.setUint16(slot + Field.typeBytes, typeBytes);
    this.#end += bytes;
  }

  /** The slot that holds this revision of the key, or -1. A slot is named by its offset in `#fields`. */
  #find(group: number, key: Uint8Array, revision: number): number {
    if (this.#sets === 0) return -1;
    const first = this.#setOf(group, key);
    for (let slot = first; slot < first + setBytes; slot += slotBytes) {
      if (this.#fields.getFloat64(slot + Field.revision) === revision && this.#holds(slot, group, key)) return slot;
    }
    return -1;
  }

  /** The slot of the key's set that holds the key already, or else the oldest one. */
  #slotFor(group: number, key: Uint8Array): number {
    const first = this.#setOf(group, key);
    let oldest = first;
    for (let slot = first; slot < first + setBytes; slot += slotBytes) {
      if (this.#holds(slot, group, key)) return slot;
      if (this.#positionOf(slot) < this.#positionOf(oldest)) oldest = slot;
    }
    return oldest;
  }

  #holds(slot: number, group: number, key: Uint8Array): boolean {
    const fields = this.#fields;
    const position = this.#positionOf(slot);
    if (position === 0 || this.#end - position > this.#bytes.length) return false;
    if (fields.getUint32(slot + Field.group) !== group || fields.getUint16(slot + Field.keyBytes) !== key.length)
      return false;
    return this.#hasKey(fields.getUint32(slot + Field.offset), key);
  }

  #positionOf(slot: number): number {
    return this.#fields.getFloat64(slot + Field.position);
  }

  #hasKey(at: number, key: Uint8Array): boolean {
    for (let index = 0; index < key.length; index += 1) {
      if (this.#bytes[at + index] !== key[index]) return false;
    }
    return true;
  }

  /** The first slot of the key's set. */
  #setOf(group: number, key: Uint8Array): number {
    return Math.floor((cacheHash(group, key) * this.#sets) / 2 ** 32) * setBytes;
  }
}
