/** Orders the writes that collections and queues make within one transaction. */
import type { Tx } from '../connect.ts';

const lastWrites = new WeakMap<Tx, Promise<unknown>>();

/**
 * Runs a transaction's writes one at a time, because two concurrent ones would both find a unique value free. `reading`
 * fetches the keys that the write needs, which the transaction remembers, so the writes share their round trips.
 */
export function inOrder<Result>(tx: Tx, reading: Promise<unknown>, write: () => Promise<Result>): Promise<Result> {
  const result = Promise.allSettled([lastWrites.get(tx), reading]).then(write);
  lastWrites.set(tx, result);
  return result;
}
