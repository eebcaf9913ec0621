/** Which changes `flotilla watch --coalesce` combines, in virtual time. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { cursorVersions } from '../../src/api/watch-cursor.ts';
import { coalesced } from '../../src/cli/keys/watch-bursts.ts';
import type { TransactionWatchEvent } from '../../src/client/connect.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A number is a pause in ms. */
type Step = TransactionWatchEvent['type'] | number | { readonly type: string; readonly cursor: string };

/** By default, the cursor of an event is the index of its step. A transaction has two puts and a delete. */
async function* eventsOf(steps: readonly Step[]): AsyncGenerator<TransactionWatchEvent> {
  const changes = [{ type: 'put' }, { type: 'put' }, { type: 'delete' }];
  for (const [at, step] of steps.entries()) {
    if (typeof step === 'number') await new Promise((resolve) => setTimeout(resolve, step));
    else
      yield {
        changes,
        ...(typeof step === 'string' ? { type: step, cursor: String(at) } : step),
      } as TransactionWatchEvent;
  }
}

async function burstsOf(steps: readonly Step[]): Promise<string[]> {
  const seen: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { type, cursor, count = 0 } of coalesced(eventsOf(steps))) seen.push(`${count} ${type} ${cursor}`);
  };
  await Promise.all([read(), vi.runAllTimersAsync()]);
  return seen;
}

it('ends a burst at a pause, with the cursor of its last event', async () => {
  const seen = await burstsOf(['bookmark', 'put', 50, 'delete', 'synced', 500, 'put', 500, 'bookmark']);
  expect(seen).toEqual(['0 bookmark 0', '2 delete 4', '1 put 6', '0 bookmark 8']);
});

it('does not let steady changes put off the command', async () => {
  const seen = await burstsOf(Array.from({ length: 30 }, (): Step[] => ['put', 90]).flat());
  expect(seen).toEqual(['12 put 22', '12 put 46', '6 put 58']);
});

it('counts the changes of transactions, and has the last of them', async () => {
  const seen = await burstsOf(['transaction', 50, 'transaction', 500, 'transaction', 500]);
  expect(seen).toEqual(['6 delete 2', '3 delete 4']);
});

it('never ends a burst before synced, however slow the listing is', async () => {
  const listed = { type: 'put', cursor: Buffer.of(cursorVersions.listing).toString('base64url') };
  const rest = { type: 'transaction', cursor: Buffer.of(cursorVersions.syncDue).toString('base64url') };
  expect(await burstsOf([listed, 2000, listed, 2000, rest, 2000, 'synced', 500])).toEqual(['5 delete 6']);
  expect(await burstsOf([listed, 2000, rest, 2000])).toEqual([]);
});
