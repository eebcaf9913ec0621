/**
 * Counts a partition's idempotency records by owner, on its leader. It reads the time index once, page by page, and
 * follows the applied writes from then on.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { Usage } from '../../scheduler/quotas.ts';
import { ownerOfRecord } from '../../../core/kv/idempotency.ts';
import type { RememberedAt, StateWrite } from '../../../core/kv/types.ts';
import type { TimeRange } from '../../../core/ports/storage.ts';

const pageRecordsMax = 1000;

export class RecordCensus {
  readonly #usage = new Usage();
  /** The records up to here are in `#usage`. */
  #countedThrough: RememberedAt | 'all' | undefined;
  /** The changes beyond `#countedThrough` since the current page was requested. The page may or may not show them. */
  #changes: { readonly record: RememberedAt; readonly by: 1 | -1 }[] = [];

  /** Undefined until all records are counted. */
  get usage(): Usage | undefined {
    return this.#countedThrough === 'all' ? this.#usage : undefined;
  }

  async count(read: (range: TimeRange) => Promise<readonly RememberedAt[]>, isWanted: () => boolean): Promise<void> {
    while (this.#countedThrough !== 'all' && isWanted()) {
      const page = await read({ after: this.#countedThrough, through: Infinity, limit: pageRecordsMax });
      this.#countedThrough = page[pageRecordsMax - 1] ?? 'all';
      const records = new Map(page.map((record) => [idOf(record), record]));
      for (const { record, by } of this.#changes.splice(0)) {
        if (by === -1) records.delete(idOf(record));
        else if (this.#isCounted(record)) records.set(idOf(record), record);
      }
      for (const { name } of records.values()) this.#usage.add(ownerOfRecord(name), 1);
    }
  }

  applied(write: StateWrite): void {
    if (write.type === 'forget') this.#change(write, -1);
    if (write.type !== 'remember' || write.previousAt === write.remembered.at) return;
    if (write.previousAt !== undefined) this.#change({ name: write.name, at: write.previousAt }, -1);
    this.#change({ name: write.name, at: write.remembered.at }, 1);
  }

  #change(record: RememberedAt, by: 1 | -1): void {
    if (this.#isCounted(record)) this.#usage.add(ownerOfRecord(record.name), by);
    else this.#changes.push({ record, by });
  }

  #isCounted({ at, name }: RememberedAt): boolean {
    const through = this.#countedThrough;
    if (typeof through !== 'object') return through === 'all';
    return (at - through.at || Buffer.compare(name, through.name)) <= 0;
  }
}

function idOf({ at, name }: RememberedAt): string {
  return `${at} ${asBuffer(name).toString('latin1')}`;
}
