/** The peer call that fetches a node's observations of cluster events, and how those of all nodes are merged. */
import * as v from 'valibot';
import { eventsMax } from '../../api/limits.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { compareText } from '../placement/ring.ts';

const eventTypes = ['election', 'move', 'split', 'member', 'node_down', 'node_up'] as const;

const observationSchema = v.object({
  /** The same on every node that observes the event. A lost or restored connection has none. */
  id: v.optional(v.string()),
  /** The wall clock of the first node that observed it, corrected as in `onLocalClock`. */
  atMs: field.wallMs,
  type: v.picklist(eventTypes),
  partition: v.optional(field.partitionId),
  node: v.optional(field.nodeId),
  detail: v.string(),
  /** The observer's wall clock when it responded. */
  reportedAtMs: field.wallMs,
});
type ReportedObservation = Infer<typeof observationSchema>;
export type Observation = Omit<ReportedObservation, 'reportedAtMs'>;
export type ClusterEvent = Omit<Observation, 'id'>;

export const eventsRpc = defineRpc({
  name: 'monitor.events',
  request: v.object({ limit: field.positiveCount }),
  // A newer node may report types that this one does not know.
  response: field.validItems(observationSchema),
});

/**
 * Converts a peer's times to this node's clock, on which the peer responded between `sentAtMs` and `receivedAtMs`. The
 * correction is in whole seconds, so that nodes whose clocks nearly agree list the same times.
 */
export function onLocalClock(
  observations: readonly ReportedObservation[],
  { sentAtMs, receivedAtMs }: { readonly sentAtMs: number; readonly receivedAtMs: number },
): Observation[] {
  return observations.flatMap(({ reportedAtMs, ...observation }) => {
    const aheadMs = reportedAtMs - Math.min(Math.max(reportedAtMs, sentAtMs), receivedAtMs);
    const atMs = observation.atMs - 1000 * Math.round(aheadMs / 1000);
    return v.is(field.wallMs, atMs) ? [{ ...observation, atMs }] : [];
  });
}

const oldNodeEventsMax = 200;

/**
 * Drops the oldest events beyond `eventsMax`, but spares some that concern nodes. With thousands of partitions, the
 * elections that a failure causes would otherwise push out the failure itself.
 */
export function trimEvents(oldestFirst: ClusterEvent[]): void {
  while (oldestFirst.length > eventsMax) {
    const at = oldestFirst.findIndex(({ partition }) => partition !== undefined);
    oldestFirst.splice(at >= 0 && at <= oldNodeEventsMax ? at : 0, 1);
  }
}

/** Nodes that lose or regain the same peer within this time are taken to report one event. */
const sameOutageMs = 10_000;

interface MergedObservation {
  readonly first: Observation;
  readonly observers: NodeId[];
}

/** Returns the newest `limit` events, newest first. The result does not depend on the order of `reports`. */
export function mergeEvents(reports: ReadonlyMap<NodeId, readonly Observation[]>, limit: number): ClusterEvent[] {
  const observations = [...reports]
    .flatMap(([observer, observed]) => observed.map((observation) => ({ observer, observation })))
    .toSorted((a, b) => a.observation.atMs - b.observation.atMs || compareText(a.observer, b.observer));
  const events: MergedObservation[] = [];
  const latest = new Map<string, MergedObservation>();
  for (const { observer, observation } of observations) {
    const key = observation.id ?? `${observation.type} ${observation.node}`;
    const known = latest.get(key);
    if (known !== undefined && isSameEvent(known, observer, observation)) {
      known.observers.push(observer);
    } else {
      const event = { first: observation, observers: [observer] };
      latest.set(key, event);
      events.push(event);
    }
  }
  const merged = events.map(toEvent);
  trimEvents(merged);
  return merged.slice(-limit).toReversed();
}

function isSameEvent({ first, observers }: MergedObservation, observer: NodeId, { id, atMs }: Observation): boolean {
  return id !== undefined || (!observers.includes(observer) && atMs - first.atMs <= sameOutageMs);
}

/** A connection event names its observers: an isolated node reports that all the others became unreachable. */
function toEvent({ first: { id, ...event }, observers }: MergedObservation): ClusterEvent {
  if (id !== undefined) return event;
  return { ...event, detail: `${event.detail} from ${observers.toSorted(compareText).join(', ')}` };
}
