/**
 * Counts the keys of a range at the partitions' leaders, in bounded steps. Like a scan, each step is linearizable and
 * the whole is not a snapshot. Steps cover disjoint parts of the range, so no key is counted twice.
 *
 * The partitions are finished one after the other, which keeps the cursor small and the load even. Only their first
 * steps run together, so that a short range takes one round trip.
 *
 * The default timeout applies to each step, so one request completes a count of any size. A timeout set by the client
 * bounds the whole request. With a cursor, the request stops early and returns its position.
 */
import { successor } from '../../../base/bytes.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Recheck } from '../auth/streams.ts';
import { readAll, type ServicePorts } from '../backend.ts';
import { timeoutOf, type RequestContext } from '../context.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { formatScanCursor, resumeScan } from './cursor.ts';
import { partitionsOf } from './mark.ts';
import type { ScanQuery } from './merge.ts';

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

/** Where a count or a prefix delete continues: in the partition at this place in the list, from this key on. */
interface Position {
  readonly type: 'position';
  readonly at: number;
  readonly from: Buffer;
}

/** Small, because a request that stops early discards the first steps of the partitions that it did not reach. */
const firstStepKeysMax = 100;
/** A leader of an earlier version responds with the keys themselves, which must fit in a frame. */
const stepKeyBytesMax = 256 * 1024;
/** With a cursor, no step starts after this share of the timeout, so the last one has time to finish. */
const pauseAfterShare = 0.4;

export async function countKeys(
  ports: ServicePorts,
  request: CountRequest,
  context: RequestContext,
  recheck: Recheck,
): Promise<CountOutcome> {
  const { scanPiecesAtOnce, scanPieceKeysMax } = ports.limits;
  const query = { ...request.range, reverse: false, keysOnly: true };
  const partitions = partitionsOf(ports.backend, query);
  const start = parseStepCursor(query, request.cursor ?? '0', partitions.length);
  if (isRefusal(start)) return start;
  const steps = stepsOf(ports, request, context);
  const firstSteps: KvOutcome[] = [];
  let count = 0;
  for (let { at, from } = start, isFirst = true; at < partitions.length;) {
    const partition = partitions[at] as PartitionId;
    if (isFirst && firstSteps.length === 0) {
      const limit = Math.min(firstStepKeysMax, scanPieceKeysMax);
      firstSteps.push(...(await steps.read(partitions.slice(at, at + scanPiecesAtOnce), from, limit)));
    }
    const outcome = (
      isFirst ? firstSteps.shift() : (await steps.read([partition], from, scanPieceKeysMax))[0]
    ) as KvOutcome;
    if (outcome.type !== 'values') return { type: 'failed', outcome: steps.explain(outcome) };
    // The caller may have lost access, and a count of many keys takes long.
    const refused = recheck();
    if (refused !== undefined) return refused;
    const { counted, values, moreAfter } = outcome.page;
    count += counted ?? values.length;
    isFirst = moreAfter === undefined;
    if (moreAfter === undefined) [at, from] = [at + 1, query.from];
    else from = successor(moreAfter);
    const needsStep = at < partitions.length && (!isFirst || firstSteps.length === 0);
    if (!needsStep || !steps.shouldStop()) continue;
    if (request.cursor === undefined) return { type: 'failed', outcome: tooSlow(partition) };
    return { type: 'counted', count, cursor: formatStepCursor(query, at, moreAfter) };
  }
  return { type: 'counted', count, cursor: undefined };
}

/** The reads of one request, and its time limits. */
function stepsOf(ports: ServicePorts, { range, cursor, mayBeAbandoned }: CountRequest, context: RequestContext) {
  const { backend, clock, frameBytesMax } = ports;
  const timeoutMs = timeoutOf(ports, context);
  const startedAt = clock.monotonicMs();
  const timesSteps = cursor === undefined && context.timeoutMs === undefined;
  const bytesMax = Math.min(stepKeyBytesMax, Math.floor(frameBytesMax / 2));
  const step = { to: range.to, reverse: false, keysOnly: true, countOnly: true, bytesMax } as const;
  let hadTime = true;
  return {
    /** Reads the first partition from `from` on, and the others from the start of the range. */
    read(partitions: readonly PartitionId[], from: Buffer, limit: number): Promise<readonly KvOutcome[]> {
      const now = clock.monotonicMs();
      const deadlineAt = (timesSteps ? now : startedAt) + timeoutMs;
      hadTime = deadlineAt - now >= timeoutMs / 2;
      const { failOnStall } = context;
      const [first, others] = [
        { from, limit, ...step },
        { from: range.from, limit, ...step },
      ];
      const reads = partitions.map(
        (partition, at) => ({ type: 'range', partition, range: at === 0 ? first : others, failOnStall }) as const,
      );
      return readAll(backend, reads, deadlineAt);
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

export function formatStepCursor(query: ScanQuery, at: number, after: Uint8Array | undefined): string {
  return after === undefined ? String(at) : `${at}.${formatScanCursor(query, after)}`;
}

/** Safety: the client controls the cursor, and only `query` is authorized, so a key below the range is refused. */
export function parseStepCursor(query: ScanQuery, cursor: string, partitions: number): Position | Refusal {
  const [, at, key] = /^(\d{1,9})(?:\.(.+))?$/.exec(cursor) ?? [];
  const rest = key === undefined ? query : resumeScan(query, key);
  if (Number(at) < Math.max(1, partitions) && !('type' in rest) && rest.from.compare(query.from) >= 0) {
    return { type: 'position', at: Number(at), from: rest.from };
  }
  const detail = 'Invalid cursor. Pass 0 to start, then the cursor of the previous response with the same range.';
  return refusal('invalid_request', detail);
}
