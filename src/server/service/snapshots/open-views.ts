/** Asks the leaders of an instant's partitions to open its views, with one request per node. */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { StatePosition } from '../../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import type { Instant } from './instant.ts';
import { viewsName, type OpenRequest } from './messages.ts';
import type { ViewCalls } from './view-calls.ts';

export interface InstantPorts extends ServicePorts {
  readonly views: ViewCalls;
}

export interface Opening extends Pick<Instant, 'name' | 'bounds'>, Pick<OpenRequest, 'owner' | 'parts'> {
  readonly deadlineAt: number;
}

/**
 * - `opened`: `holder` has a view, which `position` names.
 * - `changed`, `locked`: see `ViewResult`.
 * - `moved`: the partition has been split.
 * - `unreachable`: this node reaches the leader only through others, which relay reads but no calls on views.
 *
 * Without a view, `position` is a recent state of the partition.
 */
export interface OpenedPart {
  readonly type: 'opened' | 'changed' | 'locked' | 'moved' | 'unreachable';
  readonly position: StatePosition;
  readonly holder?: NodeId;
}

const attemptsMax = 3;

/** Resolves with the outcome of a partition that is unavailable, if there is one. */
export async function openViews(
  ports: InstantPorts,
  { name, bounds, owner, parts, deadlineAt }: Opening,
): Promise<Map<PartitionId, OpenedPart> | KvOutcome> {
  const { backend, views, clock } = ports;
  const results = new Map<PartitionId, OpenedPart>();
  const leaders = new Map(parts.map(({ partition }) => [partition, backend.leaderOf(partition)]));
  const unanswered = (): OpenRequest['parts'] => parts.filter(({ partition }) => !results.has(partition));
  const ask = async (holder: NodeId | undefined, led: OpenRequest['parts']): Promise<void> => {
    if (holder === undefined) return;
    const { waitMs, timeoutMs } = timesOfCall(clock.monotonicMs(), deadlineAt);
    const response = await views.open(holder, { ...viewsName(name, bounds), owner, timeoutMs, parts: led }, waitMs);
    for (const [at, { partition }] of led.entries()) {
      const result = response?.[at];
      if (result) results.set(partition, result.type === 'opened' ? { ...result, holder } : result);
    }
  };
  for (let attempt = 1; unanswered().length > 0; attempt += 1) {
    const byLeader = Map.groupBy(unanswered(), ({ partition }) => leaders.get(partition));
    await Promise.all(byLeader.entries().map(([holder, led]) => ask(holder, led)));
    // The router waits for an election, learns of a split, and says why a partition is unavailable.
    const left = unanswered();
    const options = { route: 'forward', hops: 0, deadlineAt } as const;
    const outcomes = await Promise.all(
      left.map(({ partition }) => backend.execute({ type: 'point', partition, ignoresIntents: true }, options)),
    );
    for (const [at, { partition, splits }] of left.entries()) {
      const outcome = outcomes[at] as KvOutcome;
      if (outcome.type !== 'point') return outcome;
      leaders.set(partition, outcome.origin.nodeId);
      const position = { ...outcome.point, logTime: 0 };
      if ((outcome.lineage?.children.length ?? 0) !== splits) results.set(partition, { type: 'moved', position });
      else if (attempt === attemptsMax) results.set(partition, { type: 'unreachable', position });
    }
  }
  return results;
}

/**
 * A call on views waits for half of the time that is left, so that another node can take over from a frozen one. The
 * receiver gets `timeoutMs`, which leaves time for its response to arrive.
 */
export function timesOfCall(now: number, deadlineAt: number): { readonly waitMs: number; readonly timeoutMs: number } {
  const waitMs = Math.max(1, Math.ceil((deadlineAt - now) / 2));
  return { waitMs, timeoutMs: Math.ceil(0.8 * waitMs) };
}
