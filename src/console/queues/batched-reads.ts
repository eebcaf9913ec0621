/** Lets the reads that start together share requests. A browser has only six connections to a node. */
import { operationsMax } from '../../api/limits.ts';
import type { StoredValue } from '../../libraries/queue/jobs/port.ts';
import { ApiError, errorCode } from '../api/http.ts';
import { readEntries } from '../api/keys.ts';
import type { Key } from '../keys/key.ts';

interface PendingRead {
  readonly key: Key;
  readonly resolve: (value: StoredValue | undefined) => void;
  readonly reject: (error: unknown) => void;
}

export class BatchedReads {
  readonly #signal: AbortSignal | undefined;
  readonly #pending: PendingRead[] = [];
  #isSending = false;

  constructor(signal: AbortSignal | undefined) {
    this.#signal = signal;
  }

  get(key: Key): Promise<StoredValue | undefined> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ key, resolve, reject });
      if (!this.#isSending) void this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    // The caller's other reads join the first.
    await Promise.resolve();
    while (this.#pending.length > 0) {
      const reads = this.#pending.splice(0, operationsMax);
      await this.#send(reads).catch((error: unknown) => reads.forEach(({ reject }) => reject(error)));
    }
    this.#isSending = false;
  }

  async #send(reads: readonly PendingRead[]): Promise<void> {
    const keys = reads.map(({ key }) => key);
    const entries = await readEntries(keys, this.#signal);
    const hasProgressed = entries.some((entry) => !(entry instanceof ApiError));
    for (const [at, read] of reads.entries()) {
      const entry = entries[at] ?? null;
      if (entry === null) read.resolve(undefined);
      else if (!(entry instanceof ApiError))
        read.resolve({ etag: entry.etag, text: () => decoder.decode(entry.bytes) });
      // The values before this one have used up the batch's read limit.
      else if (hasProgressed && errorCode(entry) === 'value_too_large') this.#pending.push(read);
      else read.reject(entry);
    }
  }
}

const decoder = new TextDecoder();
