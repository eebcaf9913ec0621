/**
 * Runs on a partition's leader and finds the transaction records whose coordinator has not come back in time. The node
 * resolves them (`server/service/transactions/resolver.ts`). That is safe at any moment, so the timeout affects only
 * progress.
 */
import type { TransactionRecord } from '../../../core/kv/intents.ts';
import type { StateReader } from '../../../core/kv/types.ts';
import type { ReplicaOptions } from '../options.ts';

export interface TransactionTimersOptions extends Pick<
  ReplicaOptions,
  'partition' | 'onTransactionOverdue' | 'onFailure'
> {
  readonly state: Pick<StateReader, 'transactions'>;
  readonly limitFactor: number;
  /** Log time in ms. */
  readonly now: () => number;
}

/** Between two attempts to resolve one record. */
const retryMs = 200;
const resolvingMax = 64;

export class TransactionTimers {
  readonly #options: TransactionTimersOptions;
  readonly #retryAt = new WeakMap<TransactionRecord, number>();
  /** By `partitionsNeeded`, so that an unavailable partition delays only the records that need it. */
  readonly #resolving = new Map<string, number>();

  constructor(options: TransactionTimersOptions) {
    this.#options = options;
  }

  /** Call it on a leader. */
  tick(): void {
    const table = this.#options.state.transactions();
    if (table.size === 0) return;
    const now = this.#options.now();
    for (const record of table.records()) {
      const isDue = now >= (this.#retryAt.get(record) ?? record.at + record.timeoutMs);
      if (isDue && (this.#resolving.get(partitionsNeeded(record)) ?? 0) < resolvingMax * this.#options.limitFactor) {
        this.#resolve(record).catch(this.#options.onFailure);
      }
    }
  }

  async #resolve(record: TransactionRecord): Promise<void> {
    const { partition, onTransactionOverdue, now } = this.#options;
    const needed = partitionsNeeded(record);
    const count = (change: number): void => {
      const resolving = (this.#resolving.get(needed) ?? 0) + change;
      if (resolving === 0) this.#resolving.delete(needed);
      else this.#resolving.set(needed, resolving);
    };
    this.#retryAt.set(record, Infinity);
    count(1);
    await onTransactionOverdue(partition, record);
    count(-1);
    this.#retryAt.set(record, now() + retryMs);
  }
}

/** An intent is resolved by asking its home, and a commit by telling its participants. */
function partitionsNeeded(record: TransactionRecord): string {
  if (record.type === 'intent') return String(record.id.home);
  return record.decision.participants.map(({ partition }) => partition).join();
}
