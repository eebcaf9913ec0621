/**
 * Values that were read lately: a get of one takes a tenth of the time that LevelDB needs for it. Only reads fill it, so writes pay
 * nothing, and of a follower, whom hardly anybody reads from, it takes no memory.
 *
 * **Safety**: what it holds never grows old. A value is kept under its revision and asked for by the newest header (`HeaderCache`), so a
 * write has nothing to take out here, and no order of reads and writes brings an old value back.
 *
 * The values lie one behind the other in one piece of memory, and from its front again once the end is reached, where V8's collectors neither copy
 * nor walk them. A key has one slot of the table, which it shares with others: the later one stays.
 */
import { viewOf, writeBytes } from '../../base/bytes.ts';
import type { RecordHeader, ValueRecord } from '../../core/kv/types.ts';
import { slotHash } from './slot-hash.ts';

/** There is one for so many bytes. */
const bytesPerSlot = 128;

export class ValueCache {
  /** Of each: the key, the value, the content type. */
  readonly #bytes: Buffer;
  readonly #keptBytesMax: number;
  /** Where the next one begins. Places count on from lap to lap, so that one which was written over is known by its distance. */
  #end = 1;
  /** By slot; 0 for none. */
  readonly #places: Float64Array;
  readonly #revisions: Float64Array;
  readonly #groups: Uint32Array;
  readonly #keyBytes: Uint16Array;
  readonly #typeBytes: Uint16Array;

  /** `bytesMax`: of all values with their keys; 0 for none. A value beyond `keptBytesMax` would take the place of many, and is not kept. */
  constructor(bytesMax: number, keptBytesMax = 4096) {
    const slots = Math.ceil(bytesMax / bytesPerSlot);
    // The kernel gives memory only to what is written to.
    this.#bytes = Buffer.allocUnsafeSlow(bytesMax);
    this.#keptBytesMax = Math.min(keptBytesMax, bytesMax);
    this.#places = new Float64Array(slots);
    this.#revisions = new Float64Array(slots);
    this.#groups = new Uint32Array(slots);
    this.#keyBytes = new Uint16Array(slots);
    this.#typeBytes = new Uint16Array(slots);
  }

  /** The record that `header` is of, with a copy of its value, if it is here. `group`: as `HeaderCache` names it. */
  get(
    group: number,
    key: Uint8Array,
    { valueBytes, revision, incarnation, expiresAt }: RecordHeader,
  ): ValueRecord | undefined {
    if (this.#places.length === 0) return undefined;
    const slot = this.#slotOf(group, key);
    const place = this.#places[slot] as number;
    if (place === 0 || this.#end - place > this.#bytes.length) return undefined;
    if (this.#revisions[slot] !== revision || this.#groups[slot] !== group) return undefined;
    const at = place % this.#bytes.length;
    if (this.#keyBytes[slot] !== key.length || !this.#hasKey(at, key)) return undefined;
    const from = at + key.length;
    const value = Buffer.allocUnsafe(valueBytes);
    writeBytes(value, viewOf(this.#bytes, from, from + valueBytes), 0);
    const typeBytes = this.#typeBytes[slot] as number;
    const typeAt = from + valueBytes;
    const contentType = typeBytes === 0 ? '' : this.#bytes.toString('utf8', typeAt, typeAt + typeBytes);
    return { value, contentType, revision, incarnation, expiresAt };
  }

  put(group: number, key: Uint8Array, { value, contentType, revision }: ValueRecord): void {
    const typeBytes = contentType === '' ? 0 : Buffer.byteLength(contentType);
    const bytes = key.length + value.length + typeBytes;
    if (bytes > this.#keptBytesMax) return;
    const { length } = this.#bytes;
    // In one piece: what is left at the end stays empty.
    const left = length - (this.#end % length);
    if (bytes > left) this.#end += left;
    const at = this.#end % length;
    writeBytes(this.#bytes, key, at);
    writeBytes(this.#bytes, value, at + key.length);
    if (typeBytes > 0) this.#bytes.write(contentType, at + key.length + value.length, typeBytes, 'utf8');
    const slot = this.#slotOf(group, key);
    this.#places[slot] = this.#end;
    this.#revisions[slot] = revision;
    this.#groups[slot] = group;
    this.#keyBytes[slot] = key.length;
    this.#typeBytes[slot] = typeBytes;
    this.#end += bytes;
  }

  #hasKey(at: number, key: Uint8Array): boolean {
    for (let index = 0; index < key.length; index += 1) {
      if (this.#bytes[at + index] !== key[index]) return false;
    }
    return true;
  }

  #slotOf(group: number, key: Uint8Array): number {
    return slotHash(group, key) % this.#places.length;
  }
}
