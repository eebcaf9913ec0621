/**
 * A page with `consistency=snapshot` while a member runs 0.9, whose leaders have no views. The page is read with a mark,
 * and read again until the mark is found unchanged (`../transactions/ranges.ts`).
 */
import { sleep } from '../../../base/clock.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, until, type RequestContext } from '../context.ts';
import type { RequestMemory } from '../memory-budget.ts';
import { refusal } from '../refusal.ts';
import type { RangeValidator } from '../transactions/ranges.ts';
import { readPage, type ScanRequest } from './delivery.ts';
import type { PageOutcome } from './page.ts';

const retryDelayMs = 10;
/** A retry that starts with less time can fail for lack of time alone, for which no leader is to blame. */
const fullAttemptMsMin = 1000;

const keepsChanging = refusal(
  'txn_conflict',
  'The keys of the page kept changing while it was read. Retry, or finish upgrading the nodes, which removes this limit.',
);

export async function readValidatedPage(
  ports: ServicePorts & { readonly ranges: Pick<RangeValidator, 'validate'> },
  request: ScanRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const { clock } = ports;
  const deadlineAt = deadlineOf(ports, context);
  const heldBytes = memory.bytes;
  const marked = { ...request, marked: true, prefersWhole: true };
  for (let isRetry = false; ; isRetry = true) {
    const startedAt = clock.monotonicMs();
    const failed = (outcome: KvOutcome): PageOutcome =>
      isRetry && deadlineAt - startedAt < fullAttemptMsMin ? keepsChanging : { type: 'failed', outcome };
    const page = await readPage(ports, marked, until(ports, context, deadlineAt), memory);
    if (page.type === 'failed') return failed(page.outcome);
    if (page.type !== 'page' || page.mark === undefined) return page;
    // One read shows one moment already.
    if (page.isOneRead === true) return { ...page, isInstant: true };
    const outcome = await ports.ranges.validate([page.mark], { deadlineAt });
    if (outcome.type !== 'compared') return failed(outcome);
    if (outcome.holds) return { ...page, isInstant: true };
    memory.maybeReserve(heldBytes - memory.bytes);
    const now = clock.monotonicMs();
    if (now + retryDelayMs + (now - startedAt) >= deadlineAt) return keepsChanging;
    await sleep(clock, retryDelayMs);
  }
}
