/** A disk on which the test decides how long a synchronous get takes, and when and how each prefetch ends. */
import type { PartitionId } from '../../src/core/ports/ids.ts';
import type { Storage } from '../../src/core/ports/storage.ts';
import { areaPrefixBytes } from '../../src/storage/format/keys.ts';
import type { PrefetchOptions } from '../../src/storage/state/prefetcher.ts';

export class ColdDisk implements PrefetchOptions {
  readonly poolThreads: number;
  now = 0;
  /** Each reading of the clock advances it by this. */
  getMs = 0;
  /** The keys of all prefetches that were started. */
  readonly started: string[] = [];
  readonly #inFlight = new Map<
    { key: string },
    { resolve: (value: unknown) => void; reject: (error: Error) => void }
  >();

  constructor(poolThreads = 8) {
    this.poolThreads = poolThreads;
  }

  readonly nowMs = (): number => (this.now += this.getMs);

  readonly get = (stored: Buffer): Promise<unknown> => {
    const key = stored.toString('latin1', areaPrefixBytes);
    this.started.push(key);
    return new Promise((resolve, reject) => this.#inFlight.set({ key }, { resolve, reject }));
  };

  /** Runs slow gets, which start prefetching. The storage must have no header cache, or know none of these keys. */
  slowDown(storage: Storage, partition: PartitionId, keys = ['slow-1', 'slow-2', 'slow-3']): void {
    this.getMs = 1;
    for (const key of keys) storage.state(partition).get(Buffer.from(key));
    this.getMs = 0;
  }

  /** Ends the prefetches of `key` that are in flight. Their result is nonsense, which must never be used. */
  async finish(key: string, error?: Error): Promise<void> {
    for (const [one, { resolve, reject }] of [...this.#inFlight]) {
      if (one.key !== key) continue;
      this.#inFlight.delete(one);
      if (error === undefined) resolve(Buffer.from('nonsense'));
      else reject(error);
    }
    await new Promise(setImmediate);
  }
}
