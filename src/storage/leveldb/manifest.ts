/**
 * Reads LevelDB's manifest, which lists the live tables. Each open starts a new manifest, and each change to the tables
 * appends a record. LevelDB syncs that record before it relies on it or deletes a table.
 *
 * Formats: LevelDB's doc/log_format.md, and db/version_edit.cc for the records.
 */
import fs from 'node:fs';
import path from 'node:path';
import { StorageCorruption } from '../corruption.ts';
import { checksumOf, FieldReader, fragmentHeaderBytes, logBlockBytes, unmask } from './level-format.ts';

/** The sequence number and record type that follow the user key in an internal key. */
const internalSuffixBytes = 8;
const FragmentType = { full: 1, last: 4 } as const;
const EditTag = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLogNumber: 9,
} as const;

export interface LiveTable {
  readonly number: number;
  readonly file: string;
  /** Tables in level 0 may overlap each other. Tables within any other level do not. */
  readonly level: number;
  /** The expected file size. */
  readonly bytes: number;
  readonly smallest: Buffer;
  readonly largest: Buffer;
}

export function tableName(number: number): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}

/** Empty if there is no database. Throws a StorageCorruption if the manifest is corrupt. */
export function liveTables(databaseDirectory: string): readonly LiveTable[] {
  if (!fs.existsSync(path.join(databaseDirectory, 'CURRENT'))) return [];
  const manifest = new Manifest(databaseDirectory);
  try {
    manifest.read();
    return [...manifest.tables.values()];
  } finally {
    manifest.close();
  }
}

/** Follows a database's manifest as it grows. */
export class Manifest {
  /** The live tables by number, as of the last `read`. */
  readonly tables = new Map<number, LiveTable>();
  /** Tables that entered or left a level, until the reader takes them. `tables` tells which are still live. */
  readonly changed: LiveTable[] = [];
  readonly #directory: string;
  readonly #name: string;
  readonly #file: number;
  /** The file offset up to which fragments have been parsed. Any bytes after it were incomplete. */
  #parsedBytes = 0;
  #sizeRead = 0;
  #fragments: Buffer[] = [];
  #watcher: fs.FSWatcher | undefined;

  /** Throws a StorageCorruption if the manifest is missing. */
  constructor(databaseDirectory: string) {
    this.#directory = databaseDirectory;
    const current = path.join(databaseDirectory, 'CURRENT');
    const name = fs.readFileSync(current, 'latin1');
    if (!/^MANIFEST-\d+\n$/.test(name)) throw new StorageCorruption(`${current} is corrupt: it names no manifest`);
    this.#name = name.trim();
    const file = path.join(databaseDirectory, this.#name);
    if (!fs.existsSync(file)) throw new StorageCorruption(`${this.#name} is missing`);
    this.#file = fs.openSync(file, 'r');
  }

  /** Applies new records, and returns whether the file had grown. Throws a StorageCorruption if it is corrupt. */
  read(): boolean {
    const { size } = fs.fstatSync(this.#file);
    if (size === this.#sizeRead) return false;
    if (size < this.#sizeRead)
      throw new StorageCorruption(`${this.#name} is truncated: it had ${this.#sizeRead} bytes and now has ${size}`);
    const bytes = Buffer.allocUnsafe(size - this.#parsedBytes);
    const filled = fs.readSync(this.#file, bytes, 0, bytes.length, this.#parsedBytes);
    this.#sizeRead = this.#parsedBytes + filled;
    try {
      this.#parseFragments(bytes.subarray(0, filled));
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      throw new StorageCorruption(`${this.#name} is corrupt: ${error.message}`);
    }
    return true;
  }

  /** Calls `onChange` when the file grows, where the platform allows. The caller must poll as well. */
  watch(onChange: () => void): void {
    try {
      this.#watcher = fs.watch(path.join(this.#directory, this.#name), { persistent: false }, onChange);
      this.#watcher.on('error', () => undefined);
    } catch {
      // Unsupported here, or the inotify limit is reached.
    }
  }

  close(): void {
    this.#watcher?.close();
    fs.closeSync(this.#file);
  }

  /**
   * A record is one full fragment, or a first, any middle and a last one. An incomplete record is either still being
   * written, or was torn by a crash and never took effect.
   */
  #parseFragments(bytes: Buffer): void {
    let offset = 0;
    while (offset + fragmentHeaderBytes <= bytes.length) {
      const position = this.#parsedBytes + offset;
      const blockLeft = logBlockBytes - (position % logBlockBytes);
      if (blockLeft < fragmentHeaderBytes) {
        offset += blockLeft;
        continue;
      }
      const end = offset + fragmentHeaderBytes + bytes.readUInt16LE(offset + 4);
      if (end > bytes.length) break;
      if (checksumOf(bytes, offset + 6, end) !== unmask(bytes.readUInt32LE(offset))) {
        throw new RangeError(`the record at ${position} does not match its checksum`);
      }
      this.#fragments.push(bytes.subarray(offset + fragmentHeaderBytes, end));
      const type = bytes[offset + 6];
      if (type === FragmentType.full || type === FragmentType.last) {
        this.#apply(new FieldReader(Buffer.concat(this.#fragments)));
        this.#fragments = [];
      }
      offset = end;
    }
    this.#parsedBytes += offset;
  }

  #apply(edit: FieldReader): void {
    while (!edit.atEnd()) {
      const tag = edit.varint();
      switch (tag) {
        case EditTag.comparator:
          edit.prefixed();
          break;
        case EditTag.logNumber:
        case EditTag.nextFileNumber:
        case EditTag.lastSequence:
        case EditTag.previousLogNumber:
          edit.varint();
          break;
        case EditTag.compactPointer:
          edit.varint();
          edit.prefixed();
          break;
        case EditTag.deletedFile: {
          edit.varint();
          const table = this.tables.get(edit.varint());
          if (table === undefined) break;
          this.tables.delete(table.number);
          this.changed.push(table);
          break;
        }
        case EditTag.newFile: {
          const [level, number, bytes] = [edit.varint(), edit.varint(), edit.varint()];
          const [smallest, largest] = [userKey(edit.prefixed()), userKey(edit.prefixed())];
          const file = path.join(this.#directory, tableName(number));
          const table = { number, file, level, bytes, smallest, largest };
          this.tables.set(number, table);
          this.changed.push(table);
          break;
        }
        default:
          throw new RangeError(`unknown edit ${tag}`);
      }
    }
  }
}

function userKey(internal: Buffer): Buffer {
  if (internal.length < internalSuffixBytes) throw new RangeError('a table key is truncated');
  return Buffer.from(internal.subarray(0, -internalSuffixBytes));
}
