/**
 * Sorts dead letters by the time of their failure. Their keys are in the order of their shards, so it reads them all.
 *
 * For the jobs of one key this is the order of their line, even if the workers' clocks differ: a job is due no earlier
 * than the failure before it, and no worker claims it until its own clock has reached that time. The place only breaks
 * ties, because the places of a line start again once it is empty. Across an empty line or a cancellation, the order
 * is only as exact as the clocks.
 */
import { isPlace, sortable, type QueueKeys } from './layout.ts';
import type { ListRequest } from './listing.ts';
import { jobsIn, readJobs, type Located } from './locate.ts';
import { pagesOf, type QueueStore } from './port.ts';

/** Every sorted page reads all dead letters. If there are more than this, pages are in the order of their keys. */
export const sortedDeadLettersMax = 10_000;

/** It precedes the position in the cursor of a sorted page. Other cursors start with a digit. */
const cursorPrefix = 'before-';

/** It omits the error, which can take kilobytes. */
export interface ListedDeadLetter {
  readonly key: string;
  readonly hasLine: boolean;
  readonly position: string;
}

/** Oldest first. */
export async function sortedDeadLetters(store: QueueStore, keys: QueueKeys): Promise<ListedDeadLetter[]> {
  const letters: ListedDeadLetter[] = [];
  for await (const page of pagesOf(store, { prefix: keys.prefix('dead') })) {
    for (const job of jobsIn(keys, page)) {
      letters.push({ key: job.key, hasLine: isPlace(job.state.chain), position: positionOf(job) });
    }
  }
  return letters.sort((one, other) => (one.position < other.position ? -1 : 1));
}

/** A page of dead letters, newest first. Undefined if there were too many to sort when the first page was read. */
export async function maybeSortedPage(
  store: QueueStore,
  keys: QueueKeys,
  { limit, cursor }: ListRequest,
): Promise<{ jobs: Located[]; cursor: string | undefined } | undefined> {
  const isSorted =
    cursor?.startsWith(cursorPrefix) ?? (await store.count({ prefix: keys.prefix('dead') })) <= sortedDeadLettersMax;
  if (!isSorted) return undefined;
  const letters = await sortedDeadLetters(store, keys);
  const remaining = letters.filter(({ position }) => cursor === undefined || cursorPrefix + position < cursor);
  const page = remaining.slice(-limit).reverse();
  const last = remaining.length > limit ? page.at(-1) : undefined;
  return { jobs: await readJobs(store, keys, page), cursor: last && cursorPrefix + last.position };
}

/** A text that sorts in the order of the failures. A job that fails again gets a new one. */
export function positionOf({ key, state: { failedAt = '', chain } }: Located): string {
  const encodedId = key.slice(key.lastIndexOf('/') + 1);
  return [sortable(Date.parse(failedAt) || 0), sortable(isPlace(chain) ? chain.place : 0), encodedId].join('-');
}
