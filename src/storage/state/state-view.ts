import { asBuffer } from '../../base/bytes.ts';
import type { KeyRange, KeyValue, RangePage, RecordHeader, StateWrite, ValueRecord } from '../../core/kv/types.ts';
import type { StateView } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import { namedKey, valueKey, type PartitionArea } from '../format/keys.ts';
import { decodeValue } from '../format/value-record.ts';
import type { SnapshotReaderOptions } from '../snapshot/reader-options.ts';
import { attachmentTable } from '../system-tables/leases.ts';
import { decodeRow, type SystemTable } from '../system-tables/system-table.ts';
import { overlayKey, type Overlay } from './overlay.ts';
import { readRange, type StagedValue } from './range-read.ts';

/** The part of a group's applied state that is not durable yet. Later changes do not affect it. */
export interface StagedState {
  readonly place: PartitionArea;
  readonly values: readonly StagedValue[];
  readonly rows: ReadonlyMap<SystemTable, Overlay<unknown>>;
  readonly hasLeases: boolean;
  /** Unlike the rest, this shows the key's version at the time of the call. Undefined if it is not in memory. */
  readonly cachedHeader: (key: Uint8Array) => Omit<RecordHeader, 'valueBytes'> | undefined;
}

/**
 * One group's applied state at one moment: a database snapshot, overlaid with the changes staged at that time. Unlike a
 * barrier, it waits for no disk write, and any number can be open at once.
 */
export class OverlaidView implements StateView {
  readonly #options: SnapshotReaderOptions;
  #staged: StagedState;
  #stagedByName: ReadonlyMap<string, ValueRecord | undefined> | undefined;
  readonly #reads = new Set<Promise<unknown>>();
  #closed = false;

  constructor(options: SnapshotReaderOptions, staged: StagedState) {
    this.#options = options;
    this.#staged = staged;
  }

  values(range: KeyRange): Promise<RangePage> {
    const { place, values } = this.#staged;
    const source = { database: this.#options.snapshot, ...place, staged: values };
    return this.#read(() => readRange(source, { ...range, expiredBy: 0, expiredMax: 1 }));
  }

  leased(values: readonly KeyValue[]): Promise<ReadonlySet<KeyValue>> {
    return this.#read(async () => {
      const leased = new Set<KeyValue>();
      const [first, last] = [values[0], values.at(-1)];
      if (first === undefined || last === undefined) return leased;
      let byName: ReadonlyMap<string, KeyValue> | undefined;
      await this.#forEachRow(attachmentTable, { first: first.key, last: last.key }, (name, { revision }) => {
        byName ??= new Map(values.map((one) => [overlayKey(one.key), one]));
        const value = byName.get(name);
        // A row of another revision is left over from a value that has been replaced since.
        if (value?.record.revision === revision) leased.add(value);
      });
      return leased;
    });
  }

  lookUp(keys: readonly Uint8Array[], bytesMax: number): Promise<readonly (KeyValue | undefined)[]> {
    return this.#read(async () => {
      const found: (KeyValue | undefined)[] = [];
      let bytes = 0;
      for (const key of keys) {
        const record = this.#valueOf(key);
        bytes += key.length + (record?.value.length ?? 0);
        if (bytes > bytesMax && found.length > 0) break;
        const attachment = record && this.#staged.hasLeases ? this.#rowOf(attachmentTable, key) : undefined;
        const isLeased = attachment !== undefined && attachment.revision === record?.revision;
        found.push(record && { key, record, leased: isLeased || undefined });
      }
      return found;
    });
  }

  amend(writes: readonly StateWrite[]): void {
    const { values, rows } = this.#staged;
    const byName = new Map(values.map((value) => [overlayKey(value[0]), value]));
    const attachments: Overlay<unknown> = new Map(rows.get(attachmentTable));
    for (const write of writes) {
      if (write.type === 'attachment') attachments.set(overlayKey(write.key), { ordinal: 0, record: write.attachment });
      if (write.type !== 'put' && write.type !== 'delete') continue;
      byName.set(overlayKey(write.key), [asBuffer(write.key), write.type === 'put' ? write.record : undefined]);
    }
    this.#staged = {
      ...this.#staged,
      values: [...byName.values()],
      rows: new Map(rows).set(attachmentTable, attachments),
    };
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    const { snapshot, onClose } = this.#options;
    onClose(Promise.allSettled(this.#reads).then(() => snapshot.close()));
  }

  #valueOf(key: Uint8Array): ValueRecord | undefined {
    const { snapshot } = this.#options;
    const { place, values, cachedHeader } = this.#staged;
    this.#stagedByName ??= new Map(values.map(([stagedKey, record]) => [overlayKey(stagedKey), record]));
    const name = overlayKey(key);
    if (this.#stagedByName.has(name)) return this.#stagedByName.get(name);
    const storedKey = valueKey(place.partition, place.area, key);
    // Safety: a corrupt table can only hide a newer version, and the version that the key still has is its newest.
    const current = cachedHeader(key);
    const unverified = current && snapshot.getUnverified?.(storedKey);
    const record = unverified && decodeValue(storedKey, unverified);
    if (record !== undefined && record.revision === current?.revision && record.expiresAt === current.expiresAt)
      return record;
    const stored = snapshot.get(storedKey);
    return stored && decodeValue(storedKey, stored);
  }

  #rowOf<Row>(table: SystemTable<Row>, name: Uint8Array): Row | undefined {
    const { place, rows } = this.#staged;
    const staged = (rows.get(table) as Overlay<Row> | undefined)?.get(overlayKey(name));
    if (staged !== undefined) return staged.record;
    const storedKey = namedKey(place, table.prefix, name);
    const stored = this.#options.snapshot.get(storedKey);
    return stored && decodeRow(table, storedKey, stored);
  }

  /** Visits a system table's rows with names from `first` through `last`, in no order. `name` is an overlay key. */
  async #forEachRow<Row>(
    table: SystemTable<Row>,
    { first, last }: { readonly first: Uint8Array; readonly last: Uint8Array },
    visit: (name: string, row: Row) => void,
  ): Promise<void> {
    const { place, rows } = this.#staged;
    const staged = rows.get(table) as Overlay<Row> | undefined;
    const [firstName, lastName] = [overlayKey(first), overlayKey(last)];
    for (const [name, { record }] of staged ?? []) {
      if (record !== undefined && name >= firstName && name <= lastName) visit(name, record);
    }
    const range = { from: namedKey(place, table.prefix, first), to: namedKey(place, table.prefix, last) };
    const nameAt = range.from.length - first.length;
    for await (const chunk of this.#options.snapshot.scanChunks(range)) {
      for (const [key, value] of chunk) {
        const name = overlayKey(key.subarray(nameAt));
        if (staged?.has(name) !== true) visit(name, decodeRow(table, key, value));
      }
    }
  }

  /** Keeps the snapshot open until the read has ended. */
  async #read<Result>(start: () => Promise<Result>): Promise<Result> {
    if (this.#closed) throw new Error('the view of the state is closed');
    const read = start();
    this.#reads.add(read);
    try {
      return await read;
    } catch (error) {
      if (error instanceof StorageCorruption) this.#options.onCorruption(error);
      throw error;
    } finally {
      this.#reads.delete(read);
    }
  }
}
