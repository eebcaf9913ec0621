import { asBuffer } from '../../base/bytes.ts';
import type { Attachment } from '../../core/kv/leases.ts';
import type { KeyRange, KeyValue, RecordHeader, StateWrite, ValueRecord } from '../../core/kv/types.ts';
import type { StateView, ValuePage, ValueRange } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import { namedKey, valueKey, type PartitionArea } from '../format/keys.ts';
import { decodeValue, valueRecordBytes } from '../format/value-record.ts';
import type { SnapshotReaderOptions } from '../snapshot/reader-options.ts';
import { attachmentTable } from '../system-tables/leases.ts';
import { decodeRow } from '../system-tables/system-table.ts';
import { overlayKey, type Overlay } from './overlay.ts';
import { readRange, type StagedValue } from './range-read.ts';

/** The part of a group's applied state that is not durable yet. Later changes do not affect it. */
export interface StagedState {
  readonly place: PartitionArea;
  readonly values: readonly StagedValue[];
  readonly attachments: Overlay<Attachment>;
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

  values(range: KeyRange | ValueRange): Promise<ValuePage> {
    const { place, values } = this.#staged;
    const source = { database: this.#options.snapshot, ...place, staged: values };
    return this.#read(() => readRange(source, { expiredBy: 0, expiredMax: 1, ...range }));
  }

  leased(values: readonly KeyValue[]): Promise<ReadonlySet<KeyValue>> {
    return this.#read(async () => {
      const leased = new Set<KeyValue>();
      const [first, last] = [values[0], values.at(-1)];
      if (first === undefined || last === undefined || !this.#staged.hasLeases) return leased;
      let byName: ReadonlyMap<string, KeyValue> | undefined;
      await this.#forEachAttachment({ first: first.key, last: last.key }, (name, { revision }) => {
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
        const value = this.get(key);
        bytes += key.length + (value?.record.value.length ?? 0);
        if (bytes > bytesMax && found.length > 0) break;
        found.push(value);
      }
      return found;
    });
  }

  /** Includes an expired key. The view must be open. Throws a StorageCorruption. */
  get(key: Uint8Array): KeyValue | undefined {
    const record = this.#valueOf(key);
    if (record === undefined) return undefined;
    const isLeased = this.#staged.hasLeases && this.#attachmentOf(key)?.revision === record.revision;
    return { key, record, leased: isLeased || undefined };
  }

  /** About the memory that the staged values take. */
  stagedBytes(): number {
    return this.#staged.values.reduce((bytes, [key, record]) => bytes + valueRecordBytes(key, record), 0);
  }

  amend(writes: readonly StateWrite[]): void {
    const { values } = this.#staged;
    const byName = new Map(values.map((value) => [overlayKey(value[0]), value]));
    const attachments = new Map(this.#staged.attachments);
    for (const write of writes) {
      if (write.type === 'attachment') attachments.set(overlayKey(write.key), { ordinal: 0, record: write.attachment });
      if (write.type !== 'put' && write.type !== 'delete') continue;
      byName.set(overlayKey(write.key), [asBuffer(write.key), write.type === 'put' ? write.record : undefined]);
    }
    this.#staged = { ...this.#staged, values: [...byName.values()], attachments };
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

  #attachmentOf(key: Uint8Array): Attachment | undefined {
    const { place, attachments } = this.#staged;
    const staged = attachments.get(overlayKey(key));
    if (staged !== undefined) return staged.record;
    const storedKey = namedKey(place, attachmentTable.prefix, key);
    const stored = this.#options.snapshot.get(storedKey);
    return stored && decodeRow(attachmentTable, storedKey, stored);
  }

  /** Visits the attachments of the keys from `first` through `last`, in no order. `name` is an overlay key. */
  async #forEachAttachment(
    { first, last }: { readonly first: Uint8Array; readonly last: Uint8Array },
    visit: (name: string, row: Attachment) => void,
  ): Promise<void> {
    const { place, attachments: staged } = this.#staged;
    const table = attachmentTable;
    const [firstName, lastName] = [overlayKey(first), overlayKey(last)];
    for (const [name, { record }] of staged) {
      if (record !== undefined && name >= firstName && name <= lastName) visit(name, record);
    }
    const range = { from: namedKey(place, table.prefix, first), to: namedKey(place, table.prefix, last) };
    const nameAt = range.from.length - first.length;
    for await (const chunk of this.#options.snapshot.scanChunks(range)) {
      for (const [key, value] of chunk) {
        const name = overlayKey(key.subarray(nameAt));
        if (!staged.has(name)) visit(name, decodeRow(table, key, value));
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
