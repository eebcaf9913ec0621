/** Completes a count of any size as a series of requests, each within the timeout. */
import type { ResponseBody } from '../../api/schemas.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { jsonOf } from '../calls/responses.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { CountOptions } from '../options.ts';
import { prefixOf, rangeQuery, scanPages, withShorterBound } from './scan.ts';

/** A request counts the part after its cursor and changes nothing, so a retry counts no key twice. */
export async function countKeys(caller: Caller, options: CountOptions, limits: CallLimits): Promise<number> {
  const query = rangeQuery({ ...options, reverse: false });
  let count = 0;
  try {
    for (let cursor: string | undefined = '0'; cursor !== undefined;) {
      query.set('cursor', cursor);
      const path = `/v1/count?${query.toString()}`;
      const response = await caller.call({ method: 'GET', path, prefix: prefixOf(options), ...limits });
      const part = jsonOf(response, 'not_applied') as ResponseBody<'count'>;
      count += part.count;
      ({ cursor } = part);
    }
    return count;
  } catch (error) {
    const shorter = withShorterBound(options, error);
    if (shorter !== undefined) return countKeys(caller, shorter, limits);
    if (!(error instanceof FlotillaError) || error.code !== 'route_not_found') throw error;
    return countByScan(caller, options, limits);
  }
}

/** For a node of an earlier version, which has no route for counts. */
async function countByScan(caller: Caller, options: CountOptions, limits: CallLimits): Promise<number> {
  let count = 0;
  for await (const _ of scanPages(caller, { ...options, keysOnly: true }, limits)) count += 1;
  return count;
}
