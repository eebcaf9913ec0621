import { scanLimitIn } from '../../api/scan-limit.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { ApiError, requestJson } from './http.ts';

/** Reads a page of up to `limit` items, or a smaller one if the node allows no more. */
export async function scanPage(query: string, limit: number, signal?: AbortSignal): Promise<ResponseBody<'scan'>> {
  try {
    return await requestJson(`/v1/kv?${query}&limit=${limit}`, { signal });
  } catch (error) {
    const limitMax = error instanceof ApiError ? error.problem && scanLimitIn(error.problem) : undefined;
    if (limitMax === undefined || limitMax >= limit) throw error;
    return scanPage(query, limitMax, signal);
  }
}
