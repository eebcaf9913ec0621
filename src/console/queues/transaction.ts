/**
 * An optimistic transaction over the HTTP API, like the client's.
 *
 * Safety: the commit compares the ETag of every key that the function has read. The function runs again only if the
 * commit was certainly not applied.
 */
import type { ResponseBody } from '../../api/schemas.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import type { QueueKeyRange, QueueStore, QueueTx, StoredValue } from '../../libraries/queue/jobs/port.ts';
import { errorCode, nodeNow, requestJson } from '../api/http.ts';
import type { Key } from '../keys/key.ts';

interface TransactionSource {
  readonly store: Pick<QueueStore, 'get' | 'keys'>;
  /** Adds the namespace. */
  readonly storedKey: (key: string) => Key;
}

type BufferedWrite =
  | { readonly op: 'put'; readonly value: string; readonly contentType: string; readonly ttl?: string }
  | { readonly op: 'delete' };

const conflictsMax = 50;
const backOffMsMax = 200;
const commitTimeoutMs = 15_000;

export async function runTransaction<Result>(
  source: TransactionSource,
  run: (tx: QueueTx) => Promise<Result>,
): Promise<Result> {
  for (let conflicts = 0; conflicts < conflictsMax; conflicts += 1) {
    const tx = new BufferedTx(source);
    try {
      const result = await run(tx);
      if (await tx.maybeCommit()) return result;
    } catch (error) {
      if (!hasCode(error, 'txn_conflict') && errorCode(error) !== 'txn_conflict') throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, Math.random() * Math.min(backOffMsMax, 2 ** conflicts)));
  }
  throw new Error('Workers keep changing the job. Try again, or pause the queue first.');
}

class BufferedTx implements QueueTx {
  readonly nowMs = nodeNow;
  readonly #source: TransactionSource;
  readonly #reads = new Map<string, Promise<StoredValue | undefined>>();
  readonly #writes = new Map<string, BufferedWrite>();

  constructor(source: TransactionSource) {
    this.#source = source;
  }

  async get(key: string): Promise<StoredValue | undefined> {
    const written = this.#writes.get(key);
    if (written !== undefined) return written.op === 'put' ? { etag: '', text: () => written.value } : undefined;
    const read = this.#reads.get(key) ?? this.#source.store.get(key);
    this.#reads.set(key, read);
    return read;
  }

  /** The queue's transitions need neither their own writes here, nor a comparison of the range. */
  async *scan(range: QueueKeyRange & { readonly limit: number }): AsyncGenerator<{ readonly keyText: string }> {
    for (const keyText of await this.#source.store.keys(range)) yield { keyText };
  }

  set(key: string, value: string, options: { readonly contentType: string; readonly ttl?: string }): void {
    this.#writes.set(key, { op: 'put', value, ...options });
  }

  delete(key: string): void {
    this.#writes.set(key, { op: 'delete' });
  }

  /** False if a key that was read has changed. */
  async maybeCommit(): Promise<boolean> {
    if (this.#reads.size + this.#writes.size === 0) return true;
    const keyField = (key: string): { keyBase64: string } => ({ keyBase64: btoa(this.#source.storedKey(key)) });
    const comparisons = [...this.#reads].map(async ([key, read]) => {
      const etag = (await read)?.etag;
      return { ...keyField(key), ...(etag === undefined ? { exists: false } : { etag }) };
    });
    const json = {
      compare: await Promise.all(comparisons),
      then: [...this.#writes].map(([key, write]) => ({ ...keyField(key), ...write })),
    };
    const options = { method: 'POST', json, timeoutMs: commitTimeoutMs } as const;
    return (await requestJson<ResponseBody<'transaction'>>('/v1/txn', options)).succeeded;
  }
}
