/** Counts and deletes the keys with a prefix. Both take as many requests as they need, each within the usual timeout. */
import type { ResponseBody } from '../../api/schemas.ts';
import type { Key } from '../keys/key.ts';
import { ApiError, requestJson } from './http.ts';
import { latestHeaders } from './scan.ts';

/** Yields the number of keys that each request has counted. The cursor carries the instant from one to the next. */
export async function* countKeys(
  prefix: Key,
  moment: 'instant' | 'latest',
  signal: AbortSignal,
): AsyncGenerator<number> {
  const headers = moment === 'latest' ? latestHeaders : {};
  for (let cursor: string | undefined = '0'; cursor !== undefined;) {
    const query = new URLSearchParams({ prefixBase64: btoa(prefix), cursor });
    const step: ResponseBody<'count'> = await requestJson(`/v1/count?${query.toString()}`, { headers, signal });
    yield step.count;
    cursor = step.cursor;
  }
}

/**
 * Yields the number of keys that each request has deleted, and whether it may have deleted more. An abort takes effect
 * between two requests, because the node would finish the one in flight anyway, and its count would be lost.
 */
export async function* deleteKeys(prefix: Key, signal: AbortSignal): AsyncGenerator<ResponseBody<'prefixDelete'>> {
  for (let cursor: string | undefined = '0'; cursor !== undefined;) {
    signal.throwIfAborted();
    const query = new URLSearchParams({ prefixBase64: btoa(prefix), confirmBase64: btoa(prefix), cursor });
    const sent = requestJson<ResponseBody<'prefixDelete'>>(`/v1/kv?${query.toString()}`, { method: 'DELETE' });
    const step: ResponseBody<'prefixDelete'> = await sent.catch(throwWithoutCount);
    yield step;
    cursor = step.cursor;
  }
}

/** The node's error ends with the count of the failed request alone, which would contradict the caller's total. */
function throwWithoutCount(error: unknown): never {
  if (!(error instanceof ApiError) || error.problem === undefined) throw error;
  throw new ApiError({ ...error.problem, detail: error.message.replace(/ (At least )?0 keys were removed;.*/, '') });
}
