/** The changes of one log entry to the lease tables. Later reads within the entry see them. */
import { asBuffer } from '../../base/bytes.ts';
import { formatLeaseId, type Attachment, type LeaseId, type LeaseRecord } from './leases.ts';
import type { StateReader, StateWrite } from './types.ts';

/** What an attachment needs to know of a lease's record. */
export type AttachedLease = Pick<LeaseRecord, 'id' | 'revision'>;

export class LeaseEffects {
  readonly #reader: StateReader;
  readonly #writes: StateWrite[] = [];
  readonly #records = new Map<string, LeaseRecord | undefined>();
  readonly #detached = new Set<string>();
  #added = 0;

  constructor(reader: StateReader) {
    this.#reader = reader;
  }

  get(id: LeaseId): LeaseRecord | undefined {
    const name = formatLeaseId(id);
    if (!this.#records.has(name)) this.#records.set(name, this.#reader.lease(id));
    return this.#records.get(name);
  }

  /** Adds a lease that this entry grants. Its id is the entry's revision, so no record has it yet. */
  grant(record: LeaseRecord): void {
    this.#records.set(formatLeaseId(record.id), undefined);
    this.set(record.id, record);
  }

  /** Undefined removes the record. */
  set(id: LeaseId, record: LeaseRecord | undefined): void {
    const previous = this.get(id);
    this.#records.set(formatLeaseId(id), record);
    this.#writes.push({ type: 'lease', id, record, previous: previous?.revision });
    this.#added += Number(record !== undefined) - Number(previous !== undefined);
  }

  count(): number {
    return this.#reader.leaseCount() + this.#added;
  }

  attachment(key: Uint8Array): Attachment | undefined {
    return this.#detached.has(asBuffer(key).toString('latin1')) ? undefined : this.#reader.attachment(key);
  }

  /** Call it at most once per key, after the command has run. */
  attach(key: Uint8Array, revision: number, record: AttachedLease): void {
    const attachment = { lease: record.id, recordRevision: record.revision, revision };
    this.#writes.push({ type: 'attachment', key, attachment, previous: this.attachment(key)?.recordRevision });
  }

  detach(key: Uint8Array): void {
    this.#writes.push({
      type: 'attachment',
      key,
      attachment: undefined,
      previous: this.attachment(key)?.recordRevision,
    });
    this.#detached.add(asBuffer(key).toString('latin1'));
  }

  writes(): readonly StateWrite[] {
    return this.#added === 0 ? this.#writes : [...this.#writes, { type: 'lease_count', count: this.count() }];
  }
}
