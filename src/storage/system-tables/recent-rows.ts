/**
 * The latest used rows of one group that their table marks as hot. Reading such a row from LevelDB would verify a
 * whole block for every log entry. So would finding that a row has just been deleted. Rows are kept as strings, which hold on to no shared buffer.
 */
import { ByteReader } from '../../core/kv/byte-reader.ts';
import { overlayKey } from '../state/overlay.ts';
import type { SystemTable } from './system-table.ts';

const bytesMax = 32 * 1024;

export class RecentRows {
  /** Encoded fields by table and name, oldest first. Null for a deleted row. */
  readonly #rows = new Map<string, string | null>();
  #bytes = 0;

  /** Null if the row is known to be absent. */
  get<Row>(table: SystemTable<Row>, name: Uint8Array): Row | null | undefined {
    const fields = table.isHot?.(name) === true ? this.#rows.get(table.name + overlayKey(name)) : undefined;
    return typeof fields === 'string' ? table.decode(new ByteReader(Buffer.from(fields, 'latin1'))) : fields;
  }

  /** Must see every write, so that it never holds an outdated row. `fields` is undefined for a delete. */
  written(table: SystemTable, name: Uint8Array, fields: Uint8Array | undefined): void {
    if (table.isHot?.(name) !== true) return;
    const key = table.name + overlayKey(name);
    this.#remove(key);
    if (fields !== undefined && fields.length > bytesMax / 2) return;
    this.#rows.set(key, fields === undefined ? null : overlayKey(fields));
    this.#bytes += key.length + (fields?.length ?? 0);
    for (const oldest of this.#rows.keys()) {
      if (this.#bytes <= bytesMax) break;
      this.#remove(oldest);
    }
  }

  /** Keeps a row that the database has just returned. A leader reads a row before the entry that changes it does. */
  read<Row>(table: SystemTable<Row>, name: Uint8Array, row: Row | undefined): void {
    if (row !== undefined && table.isHot?.(name) === true) this.written(table, name, table.encode(row));
  }

  clear(): void {
    this.#rows.clear();
    this.#bytes = 0;
  }

  #remove(key: string): void {
    const fields = this.#rows.get(key);
    if (fields === undefined) return;
    this.#rows.delete(key);
    this.#bytes -= key.length + (fields?.length ?? 0);
  }
}
