/** Orders the writes that collections and queues make within one transaction. */
import type { Tx } from '../../client/connect.ts';
import type { Deadline } from './deadline.ts';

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

/**
 * Like `inOrder`, but gives up its turn if the deadline comes first. Once `write` has started, it must apply the deadline
 * to its own waits, because only it knows whether it has changed the transaction.
 */
export function inOrderUntil<Result>(
  tx: Tx,
  deadline: Deadline,
  reading: Promise<unknown>,
  write: () => Promise<Result>,
): Promise<Result> {
  if (deadline.isUnlimited) return inOrder(tx, reading, write);
  const turn = new Promise<void>((begin) => {
    void inOrder(tx, deadline.wait(reading), () => {
      begin();
      return Promise.allSettled([writing]);
    });
  });
  const writing: Promise<Result> = deadline.wait(turn).then(write);
  return writing;
}
