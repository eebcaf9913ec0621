/**
 * Counts the keys of a range at the partitions' leaders, in bounded steps. Steps cover disjoint parts of the range, so
 * no key is counted twice. `at-instant.ts` makes them all show one instant.
 *
 * The partitions are finished one after the other, which keeps the cursor small and the load even. Their first few
 * steps run together, so that the round trips of a short range do not grow with the partitions.
 *
 * The default timeout applies to each step, so one request completes a count of any size. A timeout set by the client
 * bounds the whole request. With a cursor, the request stops early and returns its position.
 */
import { successor } from '../../../base/bytes.ts';
import { isMoved, type KvOutcome } from '../../../cluster/routing/requests.ts';
import type { ReadRequest } from '../../../cluster/routing/shared-read-messages.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Recheck } from '../auth/streams.ts';
import { readAll, type ServicePorts } from '../backend.ts';
import { timeoutOf, type RequestContext } from '../context.ts';
import { hasSplitSince, wholeRangeOf } from '../layout.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import { partitionsOf } from './mark.ts';
import type { ScanQuery } from './merge.ts';
import {
  advancedTo,
  formatStepCursor,
  parseStepCursor,
  stepsLeft,
  type TraversalPlan,
  type TraversalStep,
} from './step-cursor.ts';

export interface CountRequest {
  readonly range: Pick<ScanQuery, 'from' | 'to'>;
  /** '0' to start, or the cursor of the previous outcome. Undefined counts everything in one request. */
  readonly cursor: string | undefined;
  /** Whether the client may have left. If so, the count stops once the timeout has passed. */
  readonly mayBeAbandoned: () => boolean;
}

export type CountOutcome =
  /** The keys that this request counted. With `cursor`, the count is unfinished and continues from there. */
  | { readonly type: 'counted'; readonly count: number; readonly cursor: string | undefined }
  | { readonly type: 'failed'; readonly outcome: KvOutcome }
  | Refusal;

/** These three are small, because a request that stops early discards the steps of partitions that it did not reach. */
const firstStepKeysMax = 100;
const firstStepsAtOnce = 256;
const stepsAheadMax = 4;
/** Bounds the keys that a leader holds in memory for one step. */
const stepKeyBytesMax = 256 * 1024;
/** With a cursor, no step starts after this share of the timeout, so the last one has time to finish. */
const pauseAfterShare = 0.4;

export async function countKeys(
  ports: ServicePorts,
  request: CountRequest,
  context: RequestContext,
  recheck: Recheck,
): Promise<CountOutcome> {
  const query = { ...request.range, reverse: false, keysOnly: true };
  let plan = planOf(ports, query);
  let position = parseStepCursor(plan, query, request.cursor ?? '0');
  if (isRefusal(position)) return position;
  const steps = stepsOf(ports, request, context);
  let left = stepsLeft(plan.partitions, query, position).map(unread);
  let count = 0;
  while (left[0] !== undefined) {
    const { partition, outcomes } = left[0];
    if (outcomes.length === 0) await readAhead(left, ports.limits, (next, limit) => steps.read(plan, next, limit));
    const outcome = outcomes.shift() as KvOutcome;
    if (isMoved(outcome) && hasSplitSince(plan.layout, ports.backend.layout())) {
      plan = planOf(ports, query);
      left = stepsLeft(plan.partitions, query, position).map(unread);
      continue;
    }
    if (outcome.type !== 'values') return { type: 'failed', outcome: steps.explain(outcome) };
    // The caller may have lost access, and a count of many keys takes long.
    const refused = recheck();
    if (refused !== undefined) return refused;
    count += outcome.page.counted ?? 0;
    const after = outcome.page.moreAfter;
    if (after === undefined) left.shift();
    const next = left.at(0);
    if (next === undefined) break;
    position = advancedTo(position, next.partition, after);
    if (next.outcomes.length > 0 || !steps.shouldStop()) continue;
    if (request.cursor === undefined) return { type: 'failed', outcome: tooSlow(partition.id) };
    return { type: 'counted', count, cursor: formatStepCursor(plan, query, position) };
  }
  return { type: 'counted', count, cursor: undefined };
}

/** A partition that is not counted to its end yet. */
interface Uncounted {
  readonly partition: TraversalStep['partition'];
  /** The steps that were read but not added yet, in order. */
  readonly outcomes: KvOutcome[];
  /** Where the next step starts. Undefined after the last one, or a failed one. */
  from: Buffer | undefined;
  hasBegun: boolean;
}

function unread({ partition, from }: TraversalStep): Uncounted {
  return { partition, outcomes: [], from, hasBegun: false };
}

/** Reads the next step of the first partition, together with those of the partitions after it. */
async function readAhead(
  left: readonly Uncounted[],
  { scanPiecesAtOnce, scanPieceKeysMax }: ServicePorts['limits'],
  read: (steps: readonly TraversalStep[], limit: number) => Promise<readonly KvOutcome[]>,
): Promise<void> {
  const hasBegun = left[0]?.hasBegun === true;
  const mayRead = (one: Uncounted): one is Uncounted & TraversalStep =>
    one.hasBegun === hasBegun && one.from !== undefined && one.outcomes.length < stepsAheadMax;
  const next = left.slice(0, hasBegun ? scanPiecesAtOnce : firstStepsAtOnce).filter(mayRead);
  const outcomes = await read(next, hasBegun ? scanPieceKeysMax : Math.min(firstStepKeysMax, scanPieceKeysMax));
  for (const [at, outcome] of outcomes.entries()) {
    const one = next[at] as Uncounted;
    const after = outcome.type === 'values' ? outcome.page.moreAfter : undefined;
    one.outcomes.push(outcome);
    one.from = after && successor(after);
    one.hasBegun = true;
  }
}

function planOf({ backend }: ServicePorts, query: ScanQuery): TraversalPlan {
  const layout = backend.layout();
  return { layout, partitions: partitionsOf(layout, query) };
}

/** The reads of one request, and its time limits. */
function stepsOf(ports: ServicePorts, { range, cursor, mayBeAbandoned }: CountRequest, context: RequestContext) {
  const { backend, clock } = ports;
  const timeoutMs = timeoutOf(ports, context);
  const startedAt = clock.monotonicMs();
  const timesSteps = cursor === undefined && context.timeoutMs === undefined;
  const step = { to: range.to, reverse: false, keysOnly: true, countOnly: true, bytesMax: stepKeyBytesMax } as const;
  let hadTime = true;
  return {
    read({ layout }: TraversalPlan, steps: readonly TraversalStep[], limit: number): Promise<readonly KvOutcome[]> {
      const now = clock.monotonicMs();
      const deadlineAt = (timesSteps ? now : startedAt) + timeoutMs;
      hadTime = deadlineAt - now >= timeoutMs / 2;
      const { failOnStall } = context;
      // One object for all partitions that start at the beginning, so that a shared read encodes it once.
      const whole = { from: range.from, limit, ...step };
      const reads = steps.map(({ partition: { id }, from }): ReadRequest => {
        const rest = from === range.from ? whole : { from, limit, ...step };
        return { type: 'range', partition: id, range: rest, failOnStall, ...wholeRangeOf(layout, id) };
      });
      return readAll(backend, reads, deadlineAt, context.account);
    },
    /** A leader is not to blame for a step that started with little time left. */
    explain: (outcome: KvOutcome): KvOutcome =>
      outcome.type === 'no_leader' && !hadTime ? tooSlow(outcome.partition) : outcome,
    shouldStop(): boolean {
      const elapsedMs = clock.monotonicMs() - startedAt;
      if (cursor !== undefined) return elapsedMs >= timeoutMs * pauseAfterShare;
      return elapsedMs >= timeoutMs && (!timesSteps || mayBeAbandoned());
    },
  };
}

function tooSlow(partition: PartitionId): KvOutcome {
  const detail = 'the count was not complete within the timeout; raise the timeout, or pass cursor=0 to count in parts';
  return { type: 'overloaded', partition, detail, retryAfterMs: 0 };
}
