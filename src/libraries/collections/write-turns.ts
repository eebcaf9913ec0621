/**
 * Orders a transaction's writes around the asynchronous functions of `update`. Such a function may itself write other
 * records, so it cannot keep the transaction's turn while it runs. It holds only its own record.
 */
import type { Tx } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { Deadline } from '../common/deadline.ts';
import { refusal } from '../common/errors.ts';
import { inOrderUntil } from '../common/in-order.ts';

export interface WriteTurn {
  readonly tx: Tx;
  /** The keys of the records. */
  readonly keys: readonly string[];
  readonly deadline: Deadline;
  /** Fetches what the write needs, as for `inOrder`. */
  readonly reading: Promise<unknown>;
}

/** As long as a transaction may take by default. */
const waitMsDefault = 60_000;
const holds = new WeakMap<Tx, Map<string, Promise<unknown>>>();

/** Like `inOrderUntil`, but first waits until no function holds any of the records. */
export async function inWriteTurn<Result>(
  { tx, keys, deadline, reading }: WriteTurn,
  write: () => Promise<Result>,
): Promise<Result> {
  let bounded = deadline;
  for (;;) {
    const outcome = await inOrderUntil(tx, deadline, reading, async () => {
      for (const key of keys) {
        const released = holds.get(tx)?.get(key);
        if (released !== undefined) return { type: 'held', key, released } as const;
      }
      return { type: 'written', result: await write() } as const;
    });
    if (outcome.type === 'written') return outcome.result;
    if (bounded.leftMs === Infinity) bounded = new Deadline({ ...deadline.call, timeoutMs: waitMsDefault });
    await waitForRelease(outcome.released, outcome.key, bounded);
  }
}

/** Call it during a turn. Other writes of the record then wait until `work` has ended. */
export function holdRecord(tx: Tx, key: string, work: Promise<unknown>): void {
  const held = holds.get(tx) ?? new Map<string, Promise<unknown>>();
  const released = Promise.allSettled([work]).then(() => held.delete(key));
  holds.set(tx, held.set(key, released));
}

/** The wait is bounded, because the function that holds the record may be waiting for this very write. */
async function waitForRelease(released: Promise<unknown>, key: string, deadline: Deadline): Promise<void> {
  const detail = `An update of ${JSON.stringify(key)} has not returned in time. Its function must not write its own record.`;
  await deadline.wait(released).catch((error: unknown) => {
    throw hasCode(error, 'deadline_exceeded') ? refusal(error.code, detail, { retryable: true }) : error;
  });
}
