/**
 * Decides whether a page can be run again after its leader has not responded, as when it is frozen.
 *
 * Safety: that leader proposes the delete only in the term of the fence, which was the end of this node's log when it
 * sent the page. Its log then extends this node's, so the delete would be an entry of that term after the fence. Terms
 * never decrease along a log. Once the entry directly after the fence is committed with a later term, the delete was
 * therefore not committed and never will be. The page then counts each key once, and no key is deleted late.
 */
import { sleep } from '../../../base/clock.ts';
import type { LogEnd } from '../../../cluster/replica/options.ts';
import type { ServicePorts } from '../backend.ts';
import type { PageRoute } from './page.ts';

/** Resolves with false if the delete may have been applied or may still be, or if that is not known by the deadline. */
export async function provesNoEffect(
  { backend, clock, limits }: ServicePorts,
  { partition, execute }: PageRoute,
  { fence, deadlineAt }: { readonly fence: LogEnd; readonly deadlineAt: number },
): Promise<boolean> {
  // This read waits for an election. If the term goes on, only the connection was lost.
  const found = await execute({ type: 'point', partition, ignoresIntents: true });
  if (found.type !== 'point' || found.origin.term <= fence.term) return false;
  while (clock.monotonicMs() < deadlineAt) {
    const term = backend.committedTermAfter(partition, fence);
    if (term !== undefined) return term > fence.term;
    await sleep(clock, limits.leaderRetryDelayMs);
  }
  return false;
}
