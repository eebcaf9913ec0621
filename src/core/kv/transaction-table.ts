/**
 * A partition's transaction records and the locks that follow from them, all in memory. Records are stored in numbered
 * slots, so that a replica can load them with point reads before it applies its next entry.
 */
import { asBuffer } from '../../base/bytes.ts';
import { formatTransactionId, type Intent, type TransactionId, type TransactionRecord } from './intents.ts';

/** Per partition. Part of the format: replicas with different limits would diverge. */
const transactionRecordsMax = 4096;
/** A prepare is rejected once the intents of its partition hold this much. Part of the format. */
export const intentBytesMax = 8 * 1024 * 1024;

export type ReadonlyTransactionTable = Readonly<Omit<TransactionTable, 'set'>>;

export class TransactionTable {
  /** A commit whose id has this revision or a lower one is refused (`commands/commit.ts`). */
  commitHorizon: number;
  readonly #slots: (TransactionRecord | undefined)[] = [];
  readonly #slotsById = new Map<string, number>();
  /** By `lockName`. */
  readonly #locks = new Map<string, Intent>();
  #intentBytes = 0;

  /** `slots` has an element for every slot that was ever used. */
  constructor(slots: readonly (TransactionRecord | undefined)[] = [], commitHorizon = 0) {
    this.commitHorizon = commitHorizon;
    for (const [slot, record] of slots.entries()) this.set(slot, record);
  }

  get size(): number {
    return this.#slotsById.size;
  }

  get hasLocks(): boolean {
    return this.#locks.size > 0;
  }

  /** The number of slots that were ever used. */
  get slotCount(): number {
    return this.#slots.length;
  }

  holderOf(name: string): Intent | undefined {
    return this.#locks.get(name);
  }

  isLocked(key: Uint8Array): boolean {
    return this.#locks.size > 0 && this.#locks.has(lockName(key));
  }

  locks(): Iterable<readonly [name: string, holder: Intent]> {
    return this.#locks;
  }

  records(): TransactionRecord[] {
    return [...this.#slotsById.values()].map((slot) => this.#slots[slot] as TransactionRecord);
  }

  find(id: TransactionId): { readonly slot: number; readonly record: TransactionRecord } | undefined {
    const slot = this.#slotsById.get(formatTransactionId(id));
    return slot === undefined ? undefined : { slot, record: this.#slots[slot] as TransactionRecord };
  }

  /** The lowest free slot, which is the same on every replica. Undefined if the table is full. */
  freeSlot(limitFactor: number): number | undefined {
    if (this.size >= transactionRecordsMax * limitFactor) return undefined;
    if (this.#intentBytes >= intentBytesMax * limitFactor) return undefined;
    const slot = this.#slots.indexOf(undefined);
    return slot === -1 ? this.#slots.length : slot;
  }

  set(slot: number, record: TransactionRecord | undefined): void {
    const previous = this.#slots[slot];
    if (previous !== undefined) this.#slotsById.delete(formatTransactionId(previous.id));
    if (previous?.type === 'intent') {
      for (const key of previous.keys) this.#locks.delete(lockName(key));
      this.#intentBytes -= previous.share.length;
    }
    this.#slots[slot] = record;
    if (record !== undefined) this.#slotsById.set(formatTransactionId(record.id), slot);
    if (record?.type === 'intent') {
      for (const key of record.keys) this.#locks.set(lockName(key), record);
      this.#intentBytes += record.share.length;
    }
  }
}

/** One character per byte, so names sort like their keys. */
export function lockName(key: Uint8Array): string {
  return asBuffer(key).toString('latin1');
}
