/**
 * Reads the result that a completed job has left.
 *
 * A handler's `commit` completes the job before the handler has returned its value. The result that it stores is
 * therefore pending: it names its worker, which makes it final once the handler has ended.
 *
 * Safety: that write requires the worker's key, which never returns once it is gone. So a result that is read after
 * the key was found missing is final too, and no two readers get different values.
 */
import { maybeJson } from '../../common/json.ts';
import type { ShardKeys } from './layout.ts';
import type { QueueReader } from './port.ts';
import type { JobInfo } from './records.ts';

/** The value of a completed job's key. It has `error` instead of `result` if the result could not be kept. */
export interface StoredResult {
  readonly attempts: number;
  readonly completedAt: string;
  readonly result?: unknown;
  readonly error?: string;
  /** Only while pending: as in the job's active key. */
  readonly worker?: string | undefined;
  readonly claim?: string | undefined;
}

/** While the result is pending, the job is shown as active. `listedText` saves the first read. */
export async function readResult(
  store: QueueReader,
  shard: ShardKeys,
  id: string,
  listedText?: string,
): Promise<JobInfo<never> | undefined> {
  const read = async (): Promise<string | undefined> => (await store.get(shard.key('results', id)))?.text();
  let goneWorker: string | undefined;
  for (let text = listedText ?? (await read()); text !== undefined; text = await read()) {
    const { attempts = 0, completedAt = 0, result, error, worker } = storedResultOf(text);
    if (typeof worker !== 'string' || worker === goneWorker) {
      const outcome = error === undefined ? { result } : { error };
      return { id, state: 'completed', data: undefined, attempts, completedAt: new Date(completedAt), ...outcome };
    }
    const hasWorker = (await store.get(shard.key('workers', worker))) !== undefined;
    if (hasWorker) return { id, state: 'active', data: undefined, attempts, worker };
    goneWorker = worker;
  }
  return undefined;
}

export function storedResultOf(text: string | undefined): Partial<StoredResult> {
  return Object(maybeJson(text)) as Partial<StoredResult>;
}
