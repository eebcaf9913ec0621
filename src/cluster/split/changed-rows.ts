/** The rows that the parent has changed since a copy began, and that the child has not been sent since. */
import { asBuffer } from '../../base/bytes.ts';
import { formatLeaseId } from '../../core/kv/leases.ts';
import type { SplitRow } from '../../core/kv/split-rows.ts';
import type { StateWrite } from '../../core/kv/types.ts';
import { bytesOfRow, inherited, loadsOf, rowOfWrite, type Inheritance } from './rows.ts';

/** Beyond this the child cannot keep up with the parent's writes, and the attempt is given up. */
const bytesMax = 64 * 1024 * 1024;

/** The approximate size of the objects that hold a row. */
const rowObjectBytes = 256;

export class ChangedRows {
  /** Why the rows no longer describe the parent's changes. */
  failure: string | undefined;
  readonly #child: Inheritance;
  readonly #entryBytes: number;
  /** Only the latest version of each row. */
  readonly #rows = new Map<string, { readonly row: SplitRow; readonly bytes: number }>();
  #bytes = 0;

  constructor(child: Inheritance, entryBytes: number) {
    this.#entryBytes = entryBytes;
    this.#child = child;
  }

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** How many loads they would fill. */
  get loads(): number {
    return loadsOf({ rows: this.#rows.size, bytes: this.#bytes }, this.#entryBytes);
  }

  /** Must see the writes of every entry. */
  add(writes: readonly StateWrite[]): void {
    for (const write of this.failure === undefined ? writes : []) {
      const changed = rowOfWrite(write);
      const row = changed && inherited(changed, this.#child);
      if (row !== undefined) this.#set(row);
    }
    if (this.#bytes + this.#rows.size * rowObjectBytes <= bytesMax) return;
    this.failure = 'the partition is written faster than its child can follow';
    this.#rows.clear();
    this.#bytes = 0;
  }

  /** Removes and returns the oldest rows: as many as it takes to fill `loads`, or all. */
  take(loads: number): readonly SplitRow[] {
    const rows: SplitRow[] = [];
    let taken = 0;
    for (const [name, { row, bytes }] of this.#rows) {
      if (loadsOf({ rows: rows.length, bytes: taken }, this.#entryBytes) >= loads) break;
      this.#rows.delete(name);
      rows.push(row);
      taken += bytes;
    }
    this.#bytes -= taken;
    return rows;
  }

  #set(row: SplitRow): void {
    const name = `${row.table} ${nameOf(row)}`;
    const bytes = bytesOfRow(row);
    this.#bytes += bytes - (this.#rows.get(name)?.bytes ?? 0);
    this.#rows.set(name, { row, bytes });
  }
}

function nameOf(row: SplitRow): string {
  if (row.table === 'horizon') return '';
  if (row.table === 'lease') return formatLeaseId(row.id);
  return asBuffer(row.table === 'idempotency' ? row.name : row.key).toString('latin1');
}
