import { scanLimitIn } from '../../api/scan-limit.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { ApiError, requestJson } from './http.ts';

/**
 * For a scan or count that is repeated in the background. On a busy range, one instant would pause the cluster's writes
 * at every refresh. This is a header, because a node of 0.9 behind the same proxy would refuse `consistency=latest`.
 */
export const latestHeaders = { 'Flotilla-Scan': 'latest' } as const;

/** Reads a page of up to `limit` items, or a smaller one if the node allows no more. It need not show one instant. */
export async function scanPage(query: string, limit: number, signal?: AbortSignal): Promise<ResponseBody<'scan'>> {
  try {
    return await requestJson(`/v1/kv?${query}&limit=${limit}`, { headers: latestHeaders, signal });
  } catch (error) {
    const limitMax = error instanceof ApiError ? error.problem && scanLimitIn(error.problem) : undefined;
    if (limitMax === undefined || limitMax >= limit) throw error;
    return scanPage(query, limitMax, signal);
  }
}
