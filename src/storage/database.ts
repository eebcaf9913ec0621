import type { StorageConfig } from '../config/config.ts';

/**
 * A sorted key-value database: the write-ahead log or LevelDB in a node, maps in memory in tests and the simulator.
 * Formats, checksum chains, write ordering and recovery sit above it and are the same for all.
 */
export interface Database extends DatabaseReader {
  batch(): DatabaseBatch;
  /** Bytes of the records with from <= key <= to; roughly, and LevelDB leaves out what is not in tables yet. */
  approximateBytes(from: Buffer, to: Buffer): Promise<number>;
  close(): Promise<void>;
}

export interface StateDatabase extends Database {
  /** Of this moment: what is written later does not show. To be closed. */
  snapshot(): DatabaseSnapshot;
  /** A faster `get` for a caller that knows which version it must find, and checks that. */
  getUnverified?(key: Buffer): Buffer | undefined;
}

export interface DatabaseReader {
  /**
   * The newest value that a completed batch wrote. The caller owns the result. Gets and scans throw a StorageDamage
   * rather than miss a record or return an older version because a file is corrupt.
   */
  get(key: Buffer): Buffer | undefined;
  /** Records with from <= key <= to, in key order, or against it, as they are when it begins. */
  scan(range: ScanRange): AsyncIterable<DatabaseRecord>;
  /** The same in pieces, for whoever reads many: to wait for each record by itself costs more than to read it. */
  scanPieces(range: ScanRange): AsyncIterable<readonly DatabaseRecord[]>;
}

export type DatabaseRecord = readonly [key: Buffer, value: Buffer];

export interface DatabaseSnapshot extends DatabaseReader {
  /** Resolves once no scan of it is under way any more. */
  close(): Promise<void>;
}

/** A record in one stretch of memory: its key, and behind it its value but for the last four bytes, which are `checksum`. */
export interface SealedBytes {
  readonly content: Buffer;
  readonly keyBytes: number;
  readonly checksum: number;
}

/** Changes that become durable together or not at all. */
export interface DatabaseBatch {
  /** Copies both before it returns. */
  put(key: Buffer, value: Buffer): void;
  /** The same as `put` of its key and value, where a database keeps these side by side as well and needs no view of either. */
  putSealed?(record: SealedBytes): void;
  /** Copies the key before it returns. */
  delete(key: Buffer): void;
  /** Resolves once the batch has been fsynced. After a rejection nothing is known of it. */
  write(): Promise<void>;
}

/** Raft's records and the state machine's have a database each: in one, every merge of LevelDB would rewrite the one for the other's sake. */
export const databaseNames = ['log', 'state'] as const;
export type DatabaseName = (typeof databaseNames)[number];
export type LogStoreName = StorageConfig['logStore'];
export interface Databases extends Readonly<Record<DatabaseName, Database>> {
  readonly state: StateDatabase;
}

const pieceRecords = 3;

/** For databases that have each record at hand: small pieces, so that what stands at their borders is tried. */
export async function* inPieces<Item>(items: AsyncIterable<Item>): AsyncGenerator<readonly Item[]> {
  let piece: Item[] = [];
  for await (const item of items) {
    piece.push(item);
    if (piece.length < pieceRecords) continue;
    yield piece;
    piece = [];
  }
  if (piece.length > 0) yield piece;
}

export async function* flatten<Item>(pieces: AsyncIterable<readonly Item[]>): AsyncGenerator<Item> {
  for await (const piece of pieces) yield* piece;
}

export interface ScanRange {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly reverse?: boolean;
  readonly limit?: number;
  /** So many are read ahead, if the database wishes: about as many as will be taken. What is read and not taken costs as much. */
  readonly atOnce?: number;
  /** True: values are not wanted and may come out empty. */
  readonly keysOnly?: boolean;
}
