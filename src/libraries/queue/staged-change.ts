/**
 * Runs a transition within the application's transaction. The application may catch its error and commit, so the writes
 * are staged, and enter the transaction together once the transition has succeeded.
 */
import type { Tx } from '../../client/connect.ts';
import type { Deadline } from '../common/deadline.ts';
import { inOrderUntil } from '../common/in-order.ts';
import { allOrNothing } from '../common/transactions.ts';
import type { QueueKeyRange, QueueTx, StoredValue } from './jobs/port.ts';

interface StagedPut {
  readonly value: string;
  readonly options: Parameters<QueueTx['set']>[2];
}

/** `reading` fetches what the transition needs, as for `inOrder`. */
export function changeWithin<Result>(
  tx: Tx,
  deadline: Deadline,
  reading: Promise<unknown>,
  transition: (staged: QueueTx) => Promise<Result>,
): Promise<Result> {
  return inOrderUntil(tx, deadline, reading, async () => {
    const staged = new StagedTx(tx);
    const result = await deadline.wait(transition(staged));
    allOrNothing(tx, () => staged.flush());
    return result;
  });
}

class StagedTx implements QueueTx {
  readonly #tx: QueueTx;
  /** Undefined is a delete. */
  readonly #writes = new Map<string, StagedPut | undefined>();

  constructor(tx: QueueTx) {
    this.#tx = tx;
  }

  async get(key: string): Promise<StoredValue | undefined> {
    if (!this.#writes.has(key)) return this.#tx.get(key);
    const put = this.#writes.get(key);
    return put && { etag: '', text: () => put.value };
  }

  /** It does not show the staged writes. One transition scans only those places of a line that it has not changed. */
  scan(range: QueueKeyRange & { readonly limit: number }): AsyncIterable<{ readonly keyText: string }> {
    return this.#tx.scan(range);
  }

  set(key: string, value: string, options: StagedPut['options']): void {
    this.#writes.set(key, { value, options });
  }

  delete(key: string): void {
    this.#writes.set(key, undefined);
  }

  flush(): void {
    for (const [key, put] of this.#writes) {
      if (put === undefined) this.#tx.delete(key);
      else this.#tx.set(key, put.value, put.options);
    }
  }
}
