import type { DatabaseName } from '../../../../src/storage/database.ts';

/** The changes of one batch. Keys are latin1 strings, which sort like their bytes. An undefined value is a delete. */
export interface Changes {
  readonly keys: readonly string[];
  readonly values: readonly (Buffer | undefined)[];
  readonly bytes: number;
  /** The CRC-32 of the keys and values in call order, or 0 if checksums are off. */
  readonly checksum: number;
}

/** A batch in the write-ahead log, with the values that it replaced so that it can be undone. */
interface Logged {
  readonly changes: Changes;
  readonly replaced: readonly (Buffer | undefined)[];
}

/** A copy of a database, and the number of batches that produced it. */
export interface RecordsCopy {
  readonly records: ReadonlyMap<string, Buffer>;
  readonly batches: number;
}

/**
 * The records of one database on disk. The newest batches are also in its write-ahead log, and only those can be lost
 * individually; batches that were flushed to tables are permanent. Stored Buffers are never modified.
 */
export class DiskRecords {
  readonly name: DatabaseName;
  /** A batch left unsynced in the page cache when the process died. It survives unless the power fails first. */
  cached: Changes | undefined;
  #records = new Map<string, Buffer>();
  #logged: Logged[] = [];
  #flushed = 0;
  #sortedKeys: readonly string[] | undefined;
  #bytes = 0;

  constructor(name: DatabaseName) {
    this.name = name;
  }

  get(key: string): Buffer | undefined {
    return this.#records.get(key);
  }

  /** The size of all keys and values. */
  bytes(): number {
    return this.#bytes;
  }

  /** A snapshot that later writes do not affect. */
  view(): ReadonlyMap<string, Buffer> {
    return new Map(this.#records);
  }

  /** The same array until the next change. */
  sortedKeys(): readonly string[] {
    this.#sortedKeys ??= [...this.#records.keys()].sort();
    return this.#sortedKeys;
  }

  /** The sequence number of the newest batch. */
  batches(): number {
    return this.#flushed + this.#logged.length;
  }

  batchesLogged(): number {
    return this.#logged.length;
  }

  append(changes: Changes): void {
    const { keys, values } = changes;
    const replaced: (Buffer | undefined)[] = [];
    for (let at = 0; at < keys.length; at += 1) {
      const key = keys[at] as string;
      replaced.push(this.#records.get(key));
      this.#set(key, values[at]);
    }
    this.#sortedKeys = undefined;
    this.#logged.push({ changes, replaced });
  }

  /** Flushes the memtable, which empties the write-ahead log. */
  flushMemtable(): void {
    this.#flushed += this.#logged.length;
    this.#logged = [];
  }

  /** Makes the batch in the page cache durable. */
  keepCached(): void {
    if (this.cached !== undefined) this.append(this.cached);
    this.cached = undefined;
  }

  /** Drops batches [from, end) of the write-ahead log. Older versions reappear, and later batches stay. */
  lose(from: number, end: number): void {
    const later = this.#logged.slice(end);
    for (const { changes, replaced } of this.#logged.splice(from).reverse()) {
      for (let at = changes.keys.length - 1; at >= 0; at -= 1) this.#set(changes.keys[at] as string, replaced[at]);
    }
    this.#sortedKeys = undefined;
    for (const { changes } of later) this.append(changes);
  }

  /** Flips a bit of a value in a table. Returns false if the key is absent or in the write-ahead log. */
  flip(key: string, bit: number): boolean {
    return this.rot(key, (value) => {
      const flipped = Buffer.from(value);
      const at = Math.floor(bit / 8) % flipped.length;
      flipped.writeUInt8(flipped.readUInt8(at) ^ (1 << (bit % 8)), at);
      return flipped;
    });
  }

  /** Replaces or deletes a value in a table. Returns false if the key is absent or in the write-ahead log. */
  rot(key: string, change: (value: Buffer) => Buffer | undefined): boolean {
    const value = this.#records.get(key);
    if (value === undefined || this.#logged.some(({ changes }) => changes.keys.includes(key))) return false;
    this.#set(key, change(value));
    this.#sortedKeys = undefined;
    return true;
  }

  copy(): RecordsCopy {
    return { records: new Map(this.#records), batches: this.batches() };
  }

  restore({ records, batches }: RecordsCopy): void {
    this.#records = new Map(records);
    this.#bytes = [...records].reduce((sum, [key, value]) => sum + bytesOf(key, value), 0);
    this.#sortedKeys = undefined;
    this.#logged = [];
    this.#flushed = batches;
  }

  empty(): void {
    this.cached = undefined;
    this.restore({ records: new Map(), batches: 0 });
  }

  #set(key: string, value: Buffer | undefined): void {
    this.#bytes += bytesOf(key, value) - bytesOf(key, this.#records.get(key));
    if (value === undefined) this.#records.delete(key);
    else this.#records.set(key, value);
  }
}

export function bytesOf(key: string, value: Buffer | undefined): number {
  return value === undefined ? 0 : key.length + value.length;
}
