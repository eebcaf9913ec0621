import type { StorageConfig } from '../config/config.ts';

/**
 * A sorted key-value database: the write-ahead log or LevelDB in a node, maps in memory in tests and the simulator.
 * Formats, checksum chains, write ordering and recovery sit above it and are the same for all.
 */
export interface Database extends DatabaseReader {
  batch(): DatabaseBatch;
  /** Approximate size of the records with from <= key <= to. LevelDB does not count its memtables. */
  approximateBytes(from: Buffer, to: Buffer): Promise<number>;
  close(): Promise<void>;
}

export interface StateDatabase extends Database {
  /** A point-in-time view that excludes later writes. The caller must close it. */
  snapshot(): DatabaseSnapshot;
  /** A faster `get` for a caller that knows which version it must find, and checks that. */
  getUnverified?(key: Buffer): Buffer | undefined;
  /** Deletes the compacted tables that scans have kept. They otherwise stay until the next compaction. */
  deleteObsolete?(): Promise<void>;
}

export interface DatabaseReader {
  /**
   * The newest value that a completed batch wrote. The caller owns the result. Gets and scans throw a StorageCorruption
   * rather than miss a record or return an older version because a file is corrupt. `onVerify` is called between the
   * lookup and the verification of its blocks, if there is one.
   */
  get(key: Buffer, onVerify?: () => void): Buffer | undefined;
  /** The records with from <= key <= to as of the start of the scan, in ascending or descending key order. */
  scan(range: ScanRange): AsyncIterable<DatabaseRecord>;
  /**
   * Like `scan`, but yields chunks. In a long scan, awaiting each record costs more than reading it. The scan starts
   * no later than the first call of its iterator's `next`, before that call returns.
   */
  scanChunks(range: ScanRange): AsyncIterable<readonly DatabaseRecord[]>;
}

export type DatabaseRecord = readonly [key: Buffer, value: Buffer];

export interface DatabaseSnapshot extends DatabaseReader, Pick<StateDatabase, 'getUnverified'> {
  /** Resolves once all its scans have ended. */
  close(): Promise<void>;
}

/** An encoded record. `content` is the key followed by the value without its last four bytes, the `checksum`. */
export interface SealedBytes {
  readonly content: Buffer;
  readonly keyBytes: number;
  readonly checksum: number;
}

/** Changes that become durable together or not at all. */
export interface DatabaseBatch {
  /** Copies both before it returns. */
  put(key: Buffer, value: Buffer): void;
  /** Like `put`, for a database that also stores key and value contiguously. Avoids creating a view of each. */
  putSealed?(record: SealedBytes): void;
  /** Copies the key before it returns. */
  delete(key: Buffer): void;
  /** Resolves once the batch has been fsynced. After a rejection, it may or may not be on disk. */
  write(): Promise<void>;
}

/** The Raft log and the state are separate databases. In a shared one, each would cause compactions of the other. */
export const databaseNames = ['log', 'state'] as const;
export type DatabaseName = (typeof databaseNames)[number];
export type LogStoreName = StorageConfig['logStore'];
export interface Databases extends Readonly<Record<DatabaseName, Database>> {
  readonly state: StateDatabase;
}

const chunkRecords = 3;

/** For in-memory databases. The chunks are small, so that tests exercise their boundaries. */
export async function* inChunks<Item>(items: AsyncIterable<Item>): AsyncGenerator<readonly Item[]> {
  let chunk: Item[] = [];
  for await (const item of items) {
    chunk.push(item);
    if (chunk.length < chunkRecords) continue;
    yield chunk;
    chunk = [];
  }
  if (chunk.length > 0) yield chunk;
}

export async function* flatten<Item>(chunks: AsyncIterable<readonly Item[]>): AsyncGenerator<Item> {
  for await (const chunk of chunks) yield* chunk;
}

export interface ScanRange {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly reverse?: boolean;
  readonly limit?: number;
  /** Read-ahead hint: about how many records the caller will consume. Unused records cost as much as used ones. */
  readonly atOnce?: number;
  /**
   * Lets one read take all `atOnce` records, up to about this size. Each read waits for a turn of the event loop, so
   * with the usual short ones, a busy node writes records faster than it scans them.
   */
  readonly bulkBytes?: number | undefined;
  /** The caller does not need the values, which may be returned empty. */
  readonly keysOnly?: boolean;
  /** With `keysOnly`: the size of the values of the keys that the caller has taken, which are no garbage. */
  readonly omittedBytes?: () => number;
  /** A hint that the keys are probably UTF-8, which makes them cheaper to read. Any others are still returned whole. */
  readonly hasTextKeys?: boolean;
  /** A client is listing the range, so it is worth a compaction if deleted records make the scan slow. */
  readonly isListing?: boolean;
}
