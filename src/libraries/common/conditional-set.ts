/**
 * The cheapest conditional write of one key. The client packs concurrent puts into one batch, which has one log entry and
 * one retry record. A transaction with the same effect costs a node several times as much.
 */
import type { SetOptions, SetResult, Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';

/** Undefined if `ifMatch` or `ifNoneMatch` did not hold. Nothing has been written then. */
export async function maybeSet(
  store: Pick<Store, 'set'>,
  key: string,
  value: string,
  options: SetOptions,
): Promise<SetResult | undefined> {
  try {
    return await store.set(key, value, options);
  } catch (error) {
    if (hasCode(error, 'precondition_failed') && error.outcome === 'not_applied') return undefined;
    throw error;
  }
}
