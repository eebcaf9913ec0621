/**
 * Caches each key's header, or the fact that it has no record. Every write needs its key's previous header, and LevelDB
 * lookups are expensive: one that touches several tables also counts towards a seek compaction of the first. With 5
 * million keys, these lookups caused nearly all disk I/O and half of the CPU time.
 *
 * Entries take 28 bytes outside V8's heap, and identify their key by a 96-bit keyed hash. Two words of the hash select
 * two buckets of 16 slots, and the key goes into the emptier one. If both are full, a resident key moves to its
 * alternate bucket. Evictions therefore start only at 97% load (M. Mitzenmacher, "The power of two choices in
 * randomized load balancing", 1996; R. Pagh and F. Rodler, "Cuckoo hashing", 2001). The table starts small and doubles
 * in place. It keeps its largest size until the next start.
 *
 * Only live keys count towards that load. An entry says that a key is absent only where a miss would not prove it, and
 * such entries are dropped as soon as their bucket is full.
 *
 * Safety: two keys are confused only if all 96 bits match. With 5 million keys that affects one lookup in 10^22, and a
 * client cannot choose colliding keys without the secret.
 */
import { revisionOf } from '../../core/kv/revision.ts';
import type { RecordHeader, ValueRecord } from '../../core/kv/types.ts';
import { KeyedHash, type HashSecret } from './keyed-hash.ts';

/** A key's header, or `absent` if it has no record. */
export type CachedHeader = RecordHeader | 'absent';

const bucketKeys = 16;
/**
 * A bucket starts with the first hash word of each of its 16 slots (0 if empty), so that a probe reads them together.
 * Six more words per slot follow: second hash word | third hash word | low 32 bits of the revision | high 16 bits each
 * of revision and expiry time | low 32 bits of the expiry time | u8 generation number, u24 value size
 */
const Word = { second: 0, third: 1, revision: 2, high: 3, expiresAt: 4, size: 5 } as const;
const restWords = 6;
const bucketWords = bucketKeys * (1 + restWords);
export const bucketBytes = 4 * bucketWords;
/** Larger values are rare, and their keys are read from the database every time. */
const numberEnd = 2 ** 48;
const sizeEnd = 2 ** 24;
/** The generation number of an entry whose header does not fit, and must be read from the database. */
const unknown = 255;

const bucketsMin = 16;
/** The load factor at which the table doubles. */
const growsAt = 0.9;
/** Buckets split per insert while the table doubles, so that no write waits for the whole resize. */
const splitsPerInsert = 4;
/** A cache that has overflowed is filled again once it holds only this share of the keys that it held then. */
const refillsAt = 0.9;

export function headerOf({ value, revision, generation, expiresAt }: ValueRecord): RecordHeader {
  return new HeaderCacheEntry(value.length, revision, generation, expiresAt);
}

/**
 * Not a literal, because any of these fields can become a double. V8 would then go on creating objects with the outdated
 * layout, and convert each one when it is first read.
 */
class HeaderCacheEntry implements RecordHeader {
  declare readonly valueBytes: number;
  declare readonly revision: number;
  declare readonly generation: number;
  declare readonly expiresAt: number;

  constructor(valueBytes: number, revision: number, generation: number, expiresAt: number) {
    this.valueBytes = valueBytes;
    this.revision = revision;
    this.generation = generation;
    this.expiresAt = expiresAt;
  }
}

/** About how many keys a cache of this size holds before it evicts any. */
export function cachedKeysMax(bytesMax: number): number {
  return Math.floor(0.95 * bucketKeys * Math.floor(bytesMax / (bucketBytes + 1)));
}

export class HeaderCache {
  /** The lookups that the cache could not answer. */
  misses = 0;
  /** Called when a delete finds `isRefillDue` true. */
  onRefillDue: (() => void) | undefined;
  readonly #hash: KeyedHash;
  readonly #bucketsMax: number;
  /** Allocated at full size. The kernel commits only the pages that are written. */
  readonly #words: Uint32Array;
  /** 1 for each bucket that has evicted a key. */
  readonly #hasEvicted: Uint8Array;
  #buckets: number;
  /** While the table doubles, the buckets from this one on have been split. */
  #unsplit: number;
  readonly #splitBuffer = new Uint32Array(bucketWords);
  /** Without the entries of absent keys. */
  #keys = 0;
  /** The keys held at the latest eviction or refused `learn`. 0 if there was none since the last refill. */
  #keysAtOverflow = 0;
  #nextVictim = 0;
  readonly #generations: number[] = [];
  /** By group: whether every one of its keys has been inserted. */
  readonly #isComplete: boolean[] = [];

  /** `bytesMax` is shared by all groups. 0 disables the cache. */
  constructor(bytesMax: number, secret: HashSecret) {
    this.#hash = new KeyedHash(secret);
    let buckets = Math.floor(bytesMax / (bucketBytes + 1));
    const doublings = Math.max(0, Math.floor(Math.log2(buckets / bucketsMin)));
    buckets = Math.floor(buckets / 2 ** doublings);
    this.#buckets = buckets;
    this.#unsplit = buckets;
    this.#bucketsMax = buckets * 2 ** doublings;
    this.#words = new Uint32Array(this.#bucketsMax * bucketWords);
    this.#hasEvicted = new Uint8Array(this.#bucketsMax);
  }

  get isEnabled(): boolean {
    return this.#bucketsMax > 0;
  }

  /** The number of cached keys if the cache has had to leave out others at its full size. */
  get keysIfOverflowed(): number | undefined {
    return this.#keysAtOverflow > 0 && this.#buckets === this.#bucketsMax ? this.#keys : undefined;
  }

  get isRefillDue(): boolean {
    return this.#keys < refillsAt * this.#keysAtOverflow;
  }

  /** Whether nearly every lookup of the group's keys will hit. */
  holdsAll(group: number): boolean {
    return this.isEnabled && this.#isComplete[group] === true && this.keysIfOverflowed === undefined;
  }

  /** Forgets the evictions, and with them that any group is complete. The caller must then scan all groups again. */
  maybeBeginRefill(): boolean {
    if (!this.isRefillDue) return false;
    this.#keysAtOverflow = 0;
    this.#hasEvicted.fill(0);
    this.#isComplete.fill(false);
    return true;
  }

  /**
   * Returns a cache id for a group's state. A state that replaces it gets a new id, which invalidates the old entries.
   *
   * Safety: `isEmpty` promises that the state has no keys and that every write will call `put`. A miss then means that
   * the key is absent, unless one of its buckets has evicted a key.
   */
  newGroup(isEmpty: boolean): number {
    return this.#isComplete.push(isEmpty) - 1;
  }

  get(group: number, key: Uint8Array): CachedHeader | undefined {
    if (this.#bucketsMax === 0) return undefined;
    this.#hash.compute(group, key);
    const known = this.#read(group, this.#find());
    if (known === undefined) this.misses += 1;
    return known;
  }

  /** `at` is the result of `#find`. */
  #read(group: number, at: number): CachedHeader | undefined {
    if (at < 0) return this.#missProvesAbsence(group) ? 'absent' : undefined;
    const size = this.#word(at + Word.size);
    if (size >>> 24 === unknown) return undefined;
    const high = this.#word(at + Word.high);
    const revision = this.#word(at + Word.revision) + (high >>> 16) * 2 ** 32;
    if (revision === 0) return 'absent';
    const generation = this.#generations[size >>> 24] as number;
    return new HeaderCacheEntry(
      size % sizeEnd,
      generation < 0 ? revisionOf(-generation, revision) : revision,
      Math.abs(generation),
      this.#word(at + Word.expiresAt) + (high & 0xffff) * 2 ** 32,
    );
  }

  /** Returns what `get` would have returned before. */
  put(group: number, key: Uint8Array, known: CachedHeader): CachedHeader | undefined {
    if (this.#bucketsMax === 0) return undefined;
    this.#hash.compute(group, key);
    const found = this.#find();
    const before = this.#read(group, found);
    if (known !== 'absent' || !this.#missProvesAbsence(group)) this.#write(found < 0 ? this.#add() : found, known);
    else if (found >= 0) this.#remove(found);
    if (known !== 'absent') this.#maybeGrow();
    else if (this.isRefillDue) this.onRefillDue?.();
    return before;
  }

  /** Frees the entry of a key whose state has been replaced. */
  forget(group: number, key: Uint8Array): void {
    if (this.#bucketsMax === 0) return;
    this.#hash.compute(group, key);
    const found = this.#find();
    if (found >= 0) this.#remove(found);
    if (this.isRefillDue) this.onRefillDue?.();
  }

  /** Inserts a key's current header, which a scan has found. Never evicts, and returns false if there is no space. */
  learn(group: number, key: Uint8Array, known: RecordHeader): boolean {
    if (this.#bucketsMax === 0) return false;
    this.#hash.compute(group, key);
    if (this.#find() >= 0) return true;
    const at = this.#addWithoutEviction();
    if (at < 0) {
      this.#keysAtOverflow = this.#keys;
      return false;
    }
    this.#write(at, known);
    this.#maybeGrow();
    return true;
  }

  /** Call after `learn` has accepted every key of a full scan. From then on a miss can prove a key absent. */
  markComplete(group: number): void {
    this.#isComplete[group] = true;
  }

  #write(at: number, known: CachedHeader): void {
    const words = this.#words;
    this.#keys += Number(known !== 'absent') - Number(!this.#isAbsent(at));
    if (known === 'absent') {
      words.fill(0, at + Word.revision, at + restWords);
      return;
    }
    const { valueBytes, generation, expiresAt } = known;
    // From generation 17 on, revisions are too large. The log index is kept instead, marked by a negative generation.
    const index = known.revision < numberEnd ? 0 : known.revision - revisionOf(generation, 0);
    const revision = index > 0 ? index : known.revision;
    const number = this.#numberOf(index > 0 ? -generation : generation);
    if (revision >= numberEnd || expiresAt >= numberEnd || valueBytes >= sizeEnd || number === unknown) {
      words[at + Word.size] = unknown * sizeEnd;
      return;
    }
    words[at + Word.revision] = revision;
    words[at + Word.high] = Math.floor(revision / 2 ** 32) * 2 ** 16 + Math.floor(expiresAt / 2 ** 32);
    words[at + Word.expiresAt] = expiresAt;
    words[at + Word.size] = number * sizeEnd + valueBytes;
  }

  /** Maps a generation to a one-byte number. A node's groups have few distinct generations. */
  #numberOf(generation: number): number {
    const known = this.#generations.indexOf(generation);
    if (known >= 0) return known;
    return this.#generations.length === unknown ? unknown : this.#generations.push(generation) - 1;
  }

  /** The offset of the entry for the key that was hashed last, or -1. */
  #find(): number {
    const at = this.#findIn(this.#bucketOf(this.#hash.third));
    return at < 0 ? this.#findIn(this.#bucketOf(this.#hash.second)) : at;
  }

  #findIn(bucket: number): number {
    const words = this.#words;
    const from = bucket * bucketWords;
    const { second, third } = this.#hash;
    const first = this.#hash.first || 1;
    for (let slot = 0; slot < bucketKeys; slot += 1) {
      const word = words[from + slot];
      if (word === 0) return -1;
      if (word !== first) continue;
      const at = entryOffset(bucket, slot);
      if (words[at + Word.second] === second && words[at + Word.third] === third) return at;
    }
    return -1;
  }

  /** For the key that was hashed last. */
  #missProvesAbsence(group: number): boolean {
    if (this.#isComplete[group] !== true) return false;
    const { second, third } = this.#hash;
    return this.#hasEvicted[this.#bucketOf(third)] === 0 && this.#hasEvicted[this.#bucketOf(second)] === 0;
  }

  #isAbsent(at: number): boolean {
    return (this.#word(at + Word.revision) | this.#word(at + Word.high) | this.#word(at + Word.size)) === 0;
  }

  /** The bucket's last entry takes its place. */
  #remove(at: number): void {
    const words = this.#words;
    const bucket = Math.floor(at / bucketWords);
    const slot = (at - entryOffset(bucket, 0)) / restWords;
    const last = this.#filled(bucket) - 1;
    if (!this.#isAbsent(at)) this.#keys -= 1;
    for (let word = 0; word < restWords; word += 1) words[at + word] = this.#word(entryOffset(bucket, last) + word);
    words[bucket * bucketWords + slot] = this.#word(bucket * bucketWords + last);
    words[bucket * bucketWords + last] = 0;
  }

  /** Like `#filled`, but a full bucket first drops the entries of absent keys. That is no eviction. */
  #filledAfterPurge(bucket: number): number {
    const filled = this.#filled(bucket);
    if (filled < bucketKeys) return filled;
    for (let slot = bucketKeys - 1; slot >= 0; slot -= 1) {
      if (this.#isAbsent(entryOffset(bucket, slot))) this.#remove(entryOffset(bucket, slot));
    }
    return this.#filled(bucket);
  }

  /** Allocates an entry for the key that was hashed last, evicting another if necessary. */
  #add(): number {
    const at = this.#addWithoutEviction();
    if (at >= 0) return at;
    const bucket = this.#emptierBucket();
    this.#hasEvicted[bucket] = 1;
    this.#keysAtOverflow = this.#keys;
    this.#keys -= 1;
    this.#nextVictim = (this.#nextVictim + 1) % bucketKeys;
    return this.#occupy(bucket, this.#nextVictim);
  }

  /** Like `#add`, but returns -1 instead of evicting. */
  #addWithoutEviction(): number {
    const bucket = this.#emptierBucket();
    const filled = this.#filled(bucket);
    const slot = filled < bucketKeys ? filled : this.#moveOne(bucket);
    return slot < 0 ? -1 : this.#occupy(bucket, slot);
  }

  #emptierBucket(): number {
    const [one, other] = [this.#bucketOf(this.#hash.third), this.#bucketOf(this.#hash.second)];
    return this.#filledAfterPurge(one) <= this.#filledAfterPurge(other) ? one : other;
  }

  /** Stores the last hash in a slot, as an absent key, and returns the offset of its entry. */
  #occupy(bucket: number, slot: number): number {
    const { first, second, third } = this.#hash;
    this.#words[bucket * bucketWords + slot] = first || 1;
    const at = entryOffset(bucket, slot);
    this.#words[at + Word.second] = second;
    this.#words[at + Word.third] = third;
    for (let word: number = Word.revision; word < restWords; word += 1) this.#words[at + word] = 0;
    return at;
  }

  /** The number of occupied slots, which are always the first ones. */
  #filled(bucket: number): number {
    const from = bucket * bucketWords;
    let slot = 0;
    while (slot < bucketKeys && this.#words[from + slot] !== 0) slot += 1;
    return slot;
  }

  /** Frees a slot of a full bucket by moving a key to its alternate bucket. Returns -1 if those are all full. */
  #moveOne(bucket: number): number {
    for (let slot = 0; slot < bucketKeys; slot += 1) {
      const at = entryOffset(bucket, slot);
      const one = this.#bucketOf(this.#word(at + Word.third));
      const other = one === bucket ? this.#bucketOf(this.#word(at + Word.second)) : one;
      if (this.#filledAfterPurge(other) === bucketKeys) continue;
      this.#copy(other, this.#word(bucket * bucketWords + slot), this.#words, at);
      return slot;
    }
    return -1;
  }

  /** Copies the entry at `at` of `source` into the next free slot of `bucket`. */
  #copy(bucket: number, first: number, source: Uint32Array, at: number): void {
    const slot = this.#filled(bucket);
    this.#words[bucket * bucketWords + slot] = first;
    const to = entryOffset(bucket, slot);
    for (let word = 0; word < restWords; word += 1) this.#words[to + word] = source[at + word] as number;
  }

  /** Buckets divide the range of a word evenly and in order, so bucket n splits into 2n and 2n + 1. */
  #bucketOf(word: number): number {
    const bucket = Math.floor((word * this.#buckets) / 2 ** 32);
    return bucket < this.#unsplit ? bucket : Math.floor((word * this.#buckets * 2) / 2 ** 32);
  }

  /** Splits from the last bucket to the first, so that the destination buckets are already vacant. */
  #maybeGrow(): void {
    if (this.#unsplit === this.#buckets) {
      const isDue = this.#keys > growsAt * bucketKeys * this.#buckets && this.#buckets < this.#bucketsMax;
      if (!isDue) return;
    }
    for (let count = 0; count < splitsPerInsert && this.#unsplit > 0; count += 1) this.#split(this.#unsplit - 1);
    if (this.#unsplit > 0) return;
    this.#buckets *= 2;
    this.#unsplit = this.#buckets;
  }

  #split(bucket: number): void {
    const words = this.#words;
    const from = bucket * bucketWords;
    const old = this.#splitBuffer;
    old.set(words.subarray(from, from + bucketWords));
    words.fill(0, from, from + bucketWords);
    const hasEvicted = this.#hasEvicted[bucket] as number;
    this.#unsplit = bucket;
    this.#hasEvicted[2 * bucket] = hasEvicted;
    this.#hasEvicted[2 * bucket + 1] = hasEvicted;
    for (let slot = 0; slot < bucketKeys; slot += 1) {
      const first = old[slot] as number;
      if (first === 0) break;
      const at = entryOffset(0, slot);
      const to = this.#bucketOf(old[at + Word.third] as number);
      // Either the third or the second hash word selected this bucket.
      const isHere = to >> 1 === bucket;
      this.#copy(isHere ? to : this.#bucketOf(old[at + Word.second] as number), first, old, at);
    }
  }

  #word(at: number): number {
    return this.#words[at] as number;
  }
}

/** The offset of a slot's entry: all its words except the first hash word. */
function entryOffset(bucket: number, slot: number): number {
  return bucket * bucketWords + bucketKeys + slot * restWords;
}
