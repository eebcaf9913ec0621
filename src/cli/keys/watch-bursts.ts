/** Combines the changes that are waiting, for `flotilla watch --coalesce`. */
import { isListingCursor } from '../../api/watch-cursor.ts';
import type { TransactionChange, TransactionWatchEvent } from '../../client/connect.ts';

/** With `count`, it is the last of that many changes, and its cursor resumes after all of them. */
export type CountedEvent = TransactionWatchEvent & { readonly count?: number };

/** A burst ends after this time without an event. A batch arrives as many events. */
const quietMs = 100;
/** Steady changes must not put off the command forever. */
const burstMsMax = 1000;

/** Yields one change for each burst. It reads only one event ahead of the consumer, so a backlog stays on the node. */
export async function* coalesced(stream: AsyncIterable<TransactionWatchEvent>): AsyncGenerator<CountedEvent> {
  const events = stream[Symbol.asyncIterator]();
  let burst: CountedEvent | undefined;
  let endsAtMs = 0;
  try {
    for (;;) {
      const next = events.next();
      // A listing is a part of the state until `synced`.
      const mayEnd = burst !== undefined && !isListingCursor(burst.cursor);
      if (
        burst !== undefined &&
        mayEnd &&
        !(await arrivesWithin(next, Math.min(quietMs, endsAtMs - performance.now())))
      ) {
        yield burst;
        burst = undefined;
      }
      const result = await next;
      if (result.done === true) return;
      const event = result.value;
      if (event.type !== 'bookmark' && event.type !== 'synced') {
        if (burst === undefined) endsAtMs = performance.now() + burstMsMax;
        const changes = event.type === 'transaction' ? event.changes : [event];
        const last = { ...(changes.at(-1) as TransactionChange), cursor: event.cursor };
        burst = { ...last, count: (burst?.count ?? 0) + changes.length };
      } else if (burst === undefined) {
        yield event;
      } else {
        burst = { ...burst, cursor: event.cursor };
      }
    }
  } finally {
    await events.return?.();
  }
}

/** Also false if the stream ends or fails, so that the changes before that are handled first. */
function arrivesWithin(next: Promise<IteratorResult<TransactionWatchEvent>>, waitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.max(0, waitMs), false);
    const settle = (hasArrived: boolean): void => {
      clearTimeout(timer);
      resolve(hasArrived && waitMs > 0);
    };
    next.then(
      ({ done }) => settle(done !== true),
      () => settle(false),
    );
  });
}
