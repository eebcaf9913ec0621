import { prefixEnd, successor, type Scratch } from '../../base/bytes.ts';
import type { RowPage, RowRange, TimePosition, TimeRange } from '../../core/ports/storage.ts';
import type { DatabaseBatch, StateDatabase } from '../database.ts';
import { namedKey, namedKeyBytes, timedKey, type PartitionArea } from '../format/keys.ts';
import type { AreaCounts } from '../format/record-family.ts';
import { putRecord } from '../format/sealing.ts';
import { afterAllNames } from '../state/key-index.ts';
import { keyOfOverlay, overlayKey, type NameBounds, type Overlay, type OverlayRecord } from '../state/overlay.ts';
import { readTimeOrder, type TimeOrder } from '../state/time-order.ts';
import { RecentRows } from './recent-rows.ts';
import {
  decodeIndexEntry,
  decodeRow,
  encodeIndexEntry,
  encodeRow,
  timeIndexOf,
  type RowWrite,
  type SystemTable,
} from './system-table.ts';

export interface TableSnapshot<Row> {
  get(name: Uint8Array): Row | undefined;
  close(): Promise<void>;
}

const noName = Buffer.alloc(0);

/** One group's rows in all system tables: the durable ones, overlaid with the staged ones. */
export class GroupTables {
  readonly #database: StateDatabase;
  #place: PartitionArea;
  /** As of the last change to any row. */
  #counts: AreaCounts;
  /** Undefined while no row is staged, which is true of most groups. */
  #overlays: Map<SystemTable, Overlay<unknown>> | undefined;
  readonly #recent = new RecentRows();

  constructor(database: StateDatabase, place: PartitionArea, counts: AreaCounts) {
    this.#database = database;
    this.#place = place;
    this.#counts = counts;
  }

  /** `expectedTime` does not change the result, but a row with that time is found faster. */
  get<Row>(table: SystemTable<Row>, name: Uint8Array, expectedTime?: number): Row | undefined {
    const staged = this.#overlayOf(table)?.get(overlayKey(name));
    if (staged !== undefined) return staged.record;
    if (table.counter !== undefined && this.#counts[table.counter] === 0) return undefined;
    const recent = this.#recent.get(table, name);
    if (recent !== undefined) return recent ?? undefined;
    const key = namedKey(this.#place, table.prefix, name);
    // Every row is read when it expires. A row with the expected time needs no block verification.
    const unverified = expectedTime === undefined ? undefined : this.#database.getUnverified?.(key);
    const found = unverified && decodeRow(table, key, unverified);
    if (found !== undefined && table.timeIndex?.timeOf(found) === expectedTime) return found;
    const value = this.#database.get(key);
    const row = value === undefined ? undefined : decodeRow(table, key, value);
    this.#recent.read(table, name, row);
    return row;
  }

  /** One table's rows as they are now, whatever is staged or written later. The caller must close it. */
  snapshot<Row>(table: SystemTable<Row>): TableSnapshot<Row> {
    const [place, staged, stored] = [this.#place, new Map(this.#overlayOf(table)), this.#database.snapshot()];
    return {
      get(name) {
        const found = staged.get(overlayKey(name));
        if (found !== undefined) return found.record;
        const key = namedKey(place, table.prefix, name);
        const value = stored.get(key);
        return value === undefined ? undefined : decodeRow(table, key, value);
      },
      close: () => stored.close(),
    };
  }

  /** The names and times of the rows of a table that has a time index, oldest first. */
  byTime<Row>(table: SystemTable<Row>, range: TimeRange): Promise<readonly TimePosition[]> {
    const index = timeIndexOf(table);
    const order: TimeOrder<TimePosition> = {
      database: this.#database,
      place: this.#place,
      prefix: index.prefix,
      decode: (key, value) => decodeIndexEntry(table, key, value),
      positionOf: (entry) => entry,
      isLive: ({ name, at }) => {
        const row = this.get(table, name, at);
        return row !== undefined && index.timeOf(row) === at;
      },
      staged: () =>
        [...(this.#overlayOf(table) ?? [])].flatMap(([name, { record }]) =>
          record === undefined ? [] : { name: keyOfOverlay(name), at: index.timeOf(record) },
        ),
    };
    return readTimeOrder(order, range);
  }

  async byName<Row>(table: SystemTable<Row>, { from, limit }: RowRange): Promise<RowPage<Row>> {
    // Captured before the scan. A row that becomes durable during it leaves the overlay, but is not in the scan.
    const staged = [...(this.#overlayOf(table) ?? [])];
    const nameAt = namedKeyBytes(table.prefix, noName);
    const range = {
      from: namedKey(this.#place, table.prefix, from),
      to: namedKey(this.#place, prefixEnd(table.prefix) as Buffer, noName),
    };
    const found = new Map<string, Row | undefined>();
    let last: Buffer = noName;
    for await (const chunk of this.#database.scanChunks({ limit, atOnce: limit, ...range })) {
      for (const [key, value] of chunk) {
        last = key.subarray(nameAt);
        found.set(overlayKey(last), decodeRow(table, key, value));
      }
    }
    const next = found.size < limit ? undefined : successor(last);
    const firstName = overlayKey(from);
    const endName = next === undefined ? afterAllNames : overlayKey(next);
    for (const [name, { record }] of staged) if (name >= firstName && name < endName) found.set(name, record);
    const rows = [...found].flatMap(([name, row]) => (row === undefined ? [] : { name: keyOfOverlay(name), row }));
    return { rows, next };
  }

  /** A copy of a part of a table's overlay. */
  staged<Row>(table: SystemTable<Row>, { from, to }: NameBounds): Overlay<Row> {
    const overlay = this.#overlays?.get(table) as Overlay<Row> | undefined;
    return new Map(overlay?.entries().filter(([name]) => name >= from && name < to));
  }

  /** `counts` are those after the change. */
  stage(ordinal: number, { table, name, put }: RowWrite, counts: AreaCounts): void {
    const overlays = (this.#overlays ??= new Map<SystemTable, Overlay<unknown>>());
    let overlay = overlays.get(table);
    if (overlay === undefined) overlays.set(table, (overlay = new Map<string, OverlayRecord<unknown>>()));
    overlay.set(overlayKey(name), { ordinal, record: put?.row });
    this.#recent.written(table, name, put?.fields);
    this.#counts = counts;
  }

  /** Drops a durable write from the overlay, unless a later change has written the row again. */
  durable(ordinal: number, { table, name }: RowWrite): void {
    const [overlay, key] = [this.#overlayOf(table), overlayKey(name)];
    if (overlay?.get(key)?.ordinal === ordinal) overlay.delete(key);
  }

  allDurable(): void {
    this.#overlays = undefined;
  }

  /** Switches to the rows of a snapshot. */
  install(place: PartitionArea, counts: AreaCounts): void {
    this.#overlays = undefined;
    this.#recent.clear();
    this.#place = place;
    this.#counts = counts;
  }

  #overlayOf<Row>(table: SystemTable<Row>): Overlay<Row> | undefined {
    // `putRow` accepts only rows of the table's type.
    return this.#overlays?.get(table) as Overlay<Row> | undefined;
  }
}

/** Adds a row and its index entry to the batch, or deletes them. Returns the bytes added. */
export function encodeRowWrite(write: RowWrite, place: PartitionArea, batch: DatabaseBatch, scratch: Scratch): number {
  const { table, name, put, previousTime } = write;
  const { timeIndex } = table;
  let bytes = 0;
  const keepsIndexEntry = put !== undefined && timeIndex?.timeOf(put.row) === previousTime;
  if (timeIndex !== undefined && previousTime !== undefined && !keepsIndexEntry) {
    batch.delete(timedKey(place, timeIndex.prefix, previousTime, name));
    bytes += name.length;
  }
  if (put === undefined) {
    batch.delete(namedKey(place, table.prefix, name));
    return bytes + name.length;
  }
  bytes += putRecord(batch, encodeRow(scratch, place, table, name, put.fields));
  if (timeIndex === undefined || keepsIndexEntry) return bytes;
  return bytes + putRecord(batch, encodeIndexEntry(scratch, place, table, { at: timeIndex.timeOf(put.row), name }));
}
