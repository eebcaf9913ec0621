/**
 * Reads one page that shows one moment across all partitions. Partitions keep no old versions, so the page is read with
 * a mark, and read again until the mark is found unchanged (`../transactions/ranges.ts`).
 */
import { sleep } from '../../../base/clock.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, type RequestContext } from '../context.ts';
import type { RequestMemory } from '../memory-budget.ts';
import { refusal } from '../refusal.ts';
import type { RangeValidator } from '../transactions/ranges.ts';
import { readPage, type ScanRequest } from './delivery.ts';
import type { PageOutcome } from './page.ts';

interface SnapshotPorts extends ServicePorts {
  readonly ranges: Pick<RangeValidator, 'validate'>;
}

/** The first retry is immediate, and the delay then grows by this much, up to the maximum. */
const retryDelayMsStep = 2;
const retryDelayMsMax = 50;
/** An attempt that starts with less time than this can fail for lack of time alone. */
const lastAttemptMs = 1000;

const causes = {
  changed: 'keys of the page changed while it was read',
  expired: 'a partition was split, or logged too many writes to check, while the page was read',
};

export async function readSnapshot(
  ports: SnapshotPorts,
  request: ScanRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const { clock } = ports;
  const deadlineAt = deadlineOf(ports, context);
  const heldBytes = memory.bytes;
  let cause: keyof typeof causes = 'changed';
  for (let conflicts = 0; ; conflicts += 1) {
    const startedAt = clock.monotonicMs();
    const timeoutMs = Math.max(1, Math.ceil(deadlineAt - startedAt));
    const outcome = await attempt(ports, request, { ...context, timeoutMs }, memory);
    const now = clock.monotonicMs();
    if (typeof outcome !== 'string') {
      // A leader is not to blame for an attempt that the conflicts left too little time.
      const wasCutShort = outcome.type === 'failed' && conflicts > 0 && timeoutMs < lastAttemptMs;
      return wasCutShort ? noSnapshot(cause, conflicts) : outcome;
    }
    cause = outcome;
    memory.maybeReserve(heldBytes - memory.bytes);
    const delayMs = Math.min(retryDelayMsMax, conflicts * retryDelayMsStep);
    if (now + delayMs + (now - startedAt) >= deadlineAt) return noSnapshot(cause, conflicts + 1);
    if (delayMs > 0) await sleep(clock, delayMs);
  }
}

async function attempt(
  ports: SnapshotPorts,
  request: ScanRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome | keyof typeof causes> {
  const deadlineAt = deadlineOf(ports, context);
  const page = await readPage(ports, { ...request, marked: true, prefersWhole: true }, context, memory);
  if (page.type !== 'page' || page.mark === undefined) return page;
  // One read is a snapshot already.
  if (page.isOneRead === true) return page;
  const outcome = await ports.ranges.validate([page.mark], { deadlineAt });
  if (outcome.type !== 'compared') return { type: 'failed', outcome };
  if (outcome.markExpired === true) return 'expired';
  return outcome.holds ? page : 'changed';
}

function noSnapshot(cause: keyof typeof causes, attempts: number): PageOutcome {
  return refusal(
    'txn_conflict',
    `No snapshot was possible within the timeout: ${causes[cause]} (attempts: ${attempts}). ` +
      'Retry, scan a smaller range, or omit consistency=snapshot.',
  );
}
