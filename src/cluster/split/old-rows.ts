/**
 * Reads the rows that a parent has when the scan is created, at the rate of splits. Rows that are written later are left
 * out, and cost nothing of that rate. Otherwise an import of ascending keys could stay ahead of the scan for good.
 */
import { revisionOf } from '../../core/kv/revision.ts';
import { isSessionName, sessionAheadMsMax } from '../../core/kv/sessions.ts';
import type { SplitRow } from '../../core/kv/split-rows.ts';
import type { Parent } from './parent.ts';
import { bytesOfRow, firstRow, readRows, rowsPerEntryMax, type RowCursor } from './rows.ts';

/** Reads double up to this size while they find only new rows. It exceeds what clients can commit between two. */
const pagesMax = 64;

/** `pagesPerRead` reaches the rate if a read and its commit take this long. */
const nearRoundMs = 125;
const distanceFactorMax = 4;

/** How often a reader should look at `isDue`. */
export const ratePollMs = 10;

export class OldRows {
  readonly #parent: Parent;
  readonly #revision: number;
  readonly #logTime: number;
  readonly #rowsExpected: number;
  #rowsRead = 0;
  #cursor: RowCursor | undefined = firstRow;
  #pages: number;
  #isDue = true;

  constructor(parent: Parent) {
    const { replica } = parent.leadership;
    const { appliedIndex, logTime, keys, remembered } = replica.machineState();
    const { generation } = replica.configuration().configuration;
    this.#parent = parent;
    this.#revision = revisionOf(generation, replica.range().revisionBase + appliedIndex);
    this.#logTime = Math.max(logTime, replica.logClock.now());
    this.#rowsExpected = Math.max(1, keys + remembered);
    this.#pages = this.#pagesForRate();
  }

  get hasMore(): boolean {
    return this.#cursor !== undefined;
  }

  /** Values come before the rows of the other tables. */
  get hasMoreValues(): boolean {
    return this.#cursor?.table === firstRow.table;
  }

  /** Whether the rate allows another read. */
  get isDue(): boolean {
    return this.#isDue;
  }

  /** An estimate, 0 to 1. */
  get progress(): number {
    return this.hasMore ? Math.min(1, this.#rowsRead / this.#rowsExpected) : 1;
  }

  async read(): Promise<readonly SplitRow[]> {
    if (this.#cursor === undefined) return [];
    const { leadership, ports } = this.#parent;
    const { pageBytes } = ports.limits;
    const size = { limit: this.#pages * rowsPerEntryMax, bytesMax: this.#pages * pageBytes };
    const page = await readRows(leadership, this.#cursor, size);
    this.#parent.check();
    const rows = page.rows.filter((row) => !this.#isNew(row));
    this.#cursor = page.next;
    this.#rowsRead += rows.length;
    this.#pages = rows.length === 0 ? Math.min(pagesMax, 2 * this.#pages) : this.#pagesForRate();
    if (rows.length > 0) this.#pay(rows.reduce((bytes, row) => bytes + bytesOfRow(row), 0));
    return rows;
  }

  /** The next read waits for the commit of this one's rows, so it also takes what the rate allows in a round trip. */
  #pagesForRate(): number {
    const { limits, farthestMs } = this.#parent.ports;
    return Math.round(limits.pagesPerRead * Math.min(distanceFactorMax, 1 + farthestMs() / nearRoundMs));
  }

  #pay(bytes: number): void {
    this.#isDue = false;
    void this.#parent.ports.rate.take(bytes).granted.then(() => (this.#isDue = true));
  }

  /**
   * Safety: no row has a revision or a time beyond those of its partition, so a later entry has written this one. Only
   * the record of a session is dated ahead.
   */
  #isNew(row: SplitRow): boolean {
    if (row.table === 'horizon' || row.record === undefined) return false;
    if (row.table !== 'idempotency') return row.record.revision > this.#revision;
    return row.record.at > this.#logTime + (isSessionName(row.name) ? sessionAheadMsMax : 0);
  }
}
