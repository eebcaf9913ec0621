/**
 * What is known of keys without reading the database: their headers, or that there is no record of them. Each write needs that of its key before, and
 * LevelDB is slow to say: besides its own work, a read that has to look into more than one table counts against the first of them, which is
 * merged into the next level after so many. Measured with 5 million keys, nearly all of the disk's and half of the processor's work came from there.
 *
 * So as many keys as can be are kept in little memory, outside V8's heap: each by a hash of 96 bits under a secret, in 28 bytes. A key has two buckets
 * of 16 places, by two words of its hash, and goes into the emptier one; when both are full, a key of one that has room in its other moves there. So
 * nobody has to give way before 97 of 100 places are taken (M. Mitzenmacher, "The power of two choices in randomized load balancing", 1996; R. Pagh and
 * F. Rodler, "Cuckoo hashing", 2001). The table begins small, and doubles where it lies while it fills.
 *
 * **Safety**: a key may be taken for another only if their whole hashes are the same. Among 5 million keys one lookup in 10^22 errs, if nobody chooses
 * keys for it, and for that one would have to know the secret.
 */
import { revisionOf } from '../../core/kv/revision.ts';
import type { RecordHeader } from '../../core/kv/types.ts';
import { KeyedHash, type HashSecret } from './keyed-hash.ts';

/** What is known of a key: its record's header, or that it has none. */
export type Known = RecordHeader | 'absent';

const bucketKeys = 16;
/**
 * A bucket is 16 first words of hashes, 0 for none, which lie together as they are all looked at, and behind them the rest of each key:
 * the hash's second and third word | revision, low half | 16 bits each of revision and due time | due time, low half | u24 size, u8 number of the incarnation
 */
const Word = { second: 0, third: 1, revision: 2, high: 3, expiresAt: 4, size: 5 } as const;
const restWords = 6;
const bucketWords = bucketKeys * (1 + restWords);
export const bucketBytes = 4 * bucketWords;
/** Numbers above it are rare, and their keys are read from the database each time. */
const numberEnd = 2 ** 48;
const sizeEnd = 2 ** 24;
/** An incarnation's number that says: this key is here, and what it has is not known. */
const unknown = 255;

const bucketsMin = 16;
/** It doubles when so much of it is full. */
const growsAt = 0.9;
/** So many buckets are divided with each key that is added, so that no write waits for all of them. */
const dividedAtOnce = 4;

/** About how many keys a cache of this size holds before it evicts any. */
export function cachedKeysMax(bytesMax: number): number {
  return Math.floor(0.95 * bucketKeys * Math.floor(bytesMax / (bucketBytes + 1)));
}

export class HeaderCache {
  readonly #hash: KeyedHash;
  readonly #bucketsMax: number;
  /** The kernel gives memory only to what is written to. */
  readonly #words: Uint32Array;
  /** By bucket, 1: a key has given way here. */
  readonly #lossy: Uint8Array;
  #buckets: number;
  /** While the table doubles: buckets from this one on were divided. */
  #undivided: number;
  readonly #dividing = new Uint32Array(bucketWords);
  #keys = 0;
  #nextOut = 0;
  readonly #incarnations: number[] = [];
  /** By group: whether all its keys came by here. */
  readonly #whole: boolean[] = [];

  /** `bytesMax`: for all groups together; 0 switches it off. */
  constructor(bytesMax: number, secret: HashSecret) {
    this.#hash = new KeyedHash(secret);
    let buckets = Math.floor(bytesMax / (bucketBytes + 1));
    const doublings = Math.max(0, Math.floor(Math.log2(buckets / bucketsMin)));
    buckets = Math.floor(buckets / 2 ** doublings);
    this.#buckets = buckets;
    this.#undivided = buckets;
    this.#bucketsMax = buckets * 2 ** doublings;
    this.#words = new Uint32Array(this.#bucketsMax * bucketWords);
    this.#lossy = new Uint8Array(this.#bucketsMax);
  }

  /**
   * Names a group's state for as long as it lives. One that takes its place has another name, under which nothing is known yet. `isEmpty`: it has no keys now, and
   * each that it gets will be put here (safety: what is not found is taken to be absent, where no key had to give way).
   */
  newGroup(isEmpty: boolean): number {
    return this.#whole.push(isEmpty) - 1;
  }

  get(group: number, key: Uint8Array): Known | undefined {
    if (this.#bucketsMax === 0) return undefined;
    this.#hash.take(group, key);
    const at = this.#find();
    if (at < 0) return this.#whole[group] === true && !this.#mayHaveGivenWay() ? 'absent' : undefined;
    const size = this.#word(at + Word.size);
    if (size >>> 24 === unknown) return undefined;
    const high = this.#word(at + Word.high);
    const revision = this.#word(at + Word.revision) + (high >>> 16) * 2 ** 32;
    if (revision === 0) return 'absent';
    const incarnation = this.#incarnations[size >>> 24] as number;
    return {
      valueBytes: size % sizeEnd,
      revision: incarnation < 0 ? revisionOf(-incarnation, revision) : revision,
      incarnation: Math.abs(incarnation),
      expiresAt: this.#word(at + Word.expiresAt) + (high & 0xffff) * 2 ** 32,
    };
  }

  put(group: number, key: Uint8Array, known: Known): void {
    if (this.#bucketsMax === 0) return;
    this.#hash.take(group, key);
    const found = this.#find();
    this.#write(found < 0 ? this.#add() : found, known);
    if (found < 0) this.#maybeGrow();
  }

  /**
   * Puts what a scan found of a key, unless something is known of it, or was and had to give way. False: there is no room, and nobody has to give way to it.
   *
   * Safety: the scan began after the group had its name. Whatever was written since was put here then, so a key of which nothing is known still has the header
   * that the scan found.
   */
  learn(group: number, key: Uint8Array, known: Known): boolean {
    if (this.#bucketsMax === 0) return false;
    this.#hash.take(group, key);
    if (this.#find() >= 0 || this.#mayHaveGivenWay()) return true;
    const at = this.#addWithoutLoss();
    if (at < 0) return false;
    this.#write(at, known);
    this.#maybeGrow();
    return true;
  }

  /** All that the database had of the group when a scan of it began was handed to `learn`, and there was room: what is not found from now on is absent. */
  learntAll(group: number): void {
    this.#whole[group] = true;
  }

  #write(at: number, known: Known): void {
    const words = this.#words;
    if (known === 'absent') {
      words.fill(0, at + Word.revision, at + restWords);
      return;
    }
    const { valueBytes, incarnation, expiresAt } = known;
    // From generation 17 on, revisions are too large. The log index is kept instead, marked by a negative generation.
    const index = known.revision < numberEnd ? 0 : known.revision - revisionOf(incarnation, 0);
    const revision = index > 0 ? index : known.revision;
    const number = this.#numberOf(index > 0 ? -incarnation : incarnation);
    if (revision >= numberEnd || expiresAt >= numberEnd || valueBytes >= sizeEnd || number === unknown) {
      words[at + Word.size] = unknown * sizeEnd;
      return;
    }
    words[at + Word.revision] = revision;
    words[at + Word.high] = Math.floor(revision / 2 ** 32) * 2 ** 16 + Math.floor(expiresAt / 2 ** 32);
    words[at + Word.expiresAt] = expiresAt;
    words[at + Word.size] = number * sizeEnd + valueBytes;
  }

  /** Groups of one node have few. */
  #numberOf(incarnation: number): number {
    const known = this.#incarnations.indexOf(incarnation);
    if (known >= 0) return known;
    return this.#incarnations.length === unknown ? unknown : this.#incarnations.push(incarnation) - 1;
  }

  /** Where the rest of the key is that was hashed last; -1 for nowhere. */
  #find(): number {
    const at = this.#findIn(this.#bucketOf(this.#hash.third));
    return at < 0 ? this.#findIn(this.#bucketOf(this.#hash.second)) : at;
  }

  #findIn(bucket: number): number {
    const words = this.#words;
    const from = bucket * bucketWords;
    const { second, third } = this.#hash;
    const first = this.#hash.first || 1;
    for (let place = 0; place < bucketKeys; place += 1) {
      const word = words[from + place];
      if (word === 0) return -1;
      if (word !== first) continue;
      const at = restOf(bucket, place);
      if (words[at + Word.second] === second && words[at + Word.third] === third) return at;
    }
    return -1;
  }

  #mayHaveGivenWay(): boolean {
    const { second, third } = this.#hash;
    return this.#lossy[this.#bucketOf(third)] !== 0 || this.#lossy[this.#bucketOf(second)] !== 0;
  }

  /** A place for the key that was hashed last. */
  #add(): number {
    const at = this.#addWithoutLoss();
    if (at >= 0) return at;
    const bucket = this.#emptierBucket();
    this.#lossy[bucket] = 1;
    this.#nextOut = (this.#nextOut + 1) % bucketKeys;
    return this.#occupy(bucket, this.#nextOut);
  }

  /** The same; -1 when another key would have to give way. */
  #addWithoutLoss(): number {
    const bucket = this.#emptierBucket();
    const filled = this.#filled(bucket);
    const place = filled < bucketKeys ? filled : this.#moveOne(bucket);
    if (place < 0) return -1;
    this.#keys += 1;
    return this.#occupy(bucket, place);
  }

  #emptierBucket(): number {
    const [one, other] = [this.#bucketOf(this.#hash.third), this.#bucketOf(this.#hash.second)];
    return this.#filled(one) <= this.#filled(other) ? one : other;
  }

  /** Returns where the rest of the key is to go that was hashed last. */
  #occupy(bucket: number, place: number): number {
    const { first, second, third } = this.#hash;
    this.#words[bucket * bucketWords + place] = first || 1;
    const at = restOf(bucket, place);
    this.#words[at + Word.second] = second;
    this.#words[at + Word.third] = third;
    return at;
  }

  /** How many places of a bucket are taken: the first ones. */
  #filled(bucket: number): number {
    const from = bucket * bucketWords;
    let place = 0;
    while (place < bucketKeys && this.#words[from + place] !== 0) place += 1;
    return place;
  }

  /** Frees a place in a full bucket by moving a key to its other one; -1 when all of those are full, too. */
  #moveOne(bucket: number): number {
    for (let place = 0; place < bucketKeys; place += 1) {
      const at = restOf(bucket, place);
      const one = this.#bucketOf(this.#word(at + Word.third));
      const other = one === bucket ? this.#bucketOf(this.#word(at + Word.second)) : one;
      if (this.#filled(other) === bucketKeys) continue;
      this.#copy(other, this.#word(bucket * bucketWords + place), this.#words.subarray(at, at + restWords));
      return place;
    }
    return -1;
  }

  /** Into the next free place of `bucket`. */
  #copy(bucket: number, first: number, rest: Uint32Array): void {
    const place = this.#filled(bucket);
    this.#words[bucket * bucketWords + place] = first;
    this.#words.set(rest, restOf(bucket, place));
  }

  /** Buckets divide a word's range evenly, in its order: so the two that one becomes lie at twice its place. */
  #bucketOf(word: number): number {
    const bucket = Math.floor((word * this.#buckets) / 2 ** 32);
    return bucket < this.#undivided ? bucket : Math.floor((word * this.#buckets * 2) / 2 ** 32);
  }

  /** From the last bucket to the first: where it is divided to, nothing is left by then. */
  #maybeGrow(): void {
    if (this.#undivided === this.#buckets) {
      const isDue = this.#keys > growsAt * bucketKeys * this.#buckets && this.#buckets < this.#bucketsMax;
      if (!isDue) return;
    }
    for (let count = 0; count < dividedAtOnce && this.#undivided > 0; count += 1) this.#divide(this.#undivided - 1);
    if (this.#undivided > 0) return;
    this.#buckets *= 2;
    this.#undivided = this.#buckets;
  }

  #divide(bucket: number): void {
    const words = this.#words;
    const from = bucket * bucketWords;
    const old = this.#dividing;
    old.set(words.subarray(from, from + bucketWords));
    words.fill(0, from, from + bucketWords);
    const lossy = this.#lossy[bucket] as number;
    this.#undivided = bucket;
    this.#lossy[2 * bucket] = lossy;
    this.#lossy[2 * bucket + 1] = lossy;
    for (let place = 0; place < bucketKeys; place += 1) {
      const first = old[place] as number;
      if (first === 0) break;
      const at = restOf(0, place);
      const to = this.#bucketOf(old[at + Word.third] as number);
      // It was here by its third word or by its second.
      const isHere = to >> 1 === bucket;
      this.#copy(
        isHere ? to : this.#bucketOf(old[at + Word.second] as number),
        first,
        old.subarray(at, at + restWords),
      );
    }
  }

  #word(at: number): number {
    return this.#words[at] as number;
  }
}

/** Where a key's words begin but for the first. */
function restOf(bucket: number, place: number): number {
  return bucket * bucketWords + bucketKeys + place * restWords;
}
