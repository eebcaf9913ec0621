/** Polls the cluster's state once for all views. */
import { createContext } from 'preact';
import { useContext, useMemo, useRef } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { nodeNow } from '../api/http.ts';
import type { Cluster, History, Member, NodeStats, Partition, PartitionLoad, Sample } from '../api/types.ts';
import type { Access } from '../session/access.ts';
import { usePoll } from '../ui/use-poll.ts';
import { downNodes, healthOf, type Health } from './health.ts';
import { joinSamples } from './samples.ts';

interface HistoryState {
  /** The last half hour, oldest first. */
  readonly samples: readonly Sample[];
  readonly intervalMs: number;
  /** By partition. An idle partition has no entry. Undefined while the load is unknown. */
  readonly load: ReadonlyMap<number, PartitionLoad> | undefined;
  /** The members that are missing from `samples` and `load`: they are unreachable, or still joining. */
  readonly withoutHistory: readonly string[];
  readonly historyError: Error | undefined;
}

export interface ClusterState extends HistoryState {
  readonly cluster: Cluster | undefined;
  readonly partitions: readonly Partition[];
  /** The ids of the nodes that are down. */
  readonly down: readonly string[];
  /** The ids of the nodes that have left the cluster since this tab first saw them. */
  readonly departed: readonly string[];
  readonly stats: readonly NodeStats[];
  readonly health: Health;
  /** Why the state above is outdated. */
  readonly error: Error | undefined;
  readonly updatedAt: number | undefined;
  readonly refresh: () => void;
}

export function useClusterState({ isMonitor }: Access): ClusterState {
  // A hidden tab's title shows the health, so these keep polling.
  const options = { whileHidden: true };
  const cluster = usePoll<Cluster>('/v1/cluster', options);
  const partitions = usePoll<ResponseBody<'partitions'>>('/v1/cluster/partitions', options);
  const polledStats = usePoll<ResponseBody<'clusterStats'>>(isMonitor ? '/v1/cluster/stats' : undefined, options);
  const stats = polledStats.data?.nodes ?? [];
  const state = { nodes: cluster.data?.nodes ?? [], partitions: partitions.data ?? [] };
  const error = cluster.error ?? partitions.error;
  let health: Health = { tone: 'neutral', label: 'Connecting', reason: 'Waiting for the node’s first response' };
  if (error !== undefined) {
    health = { tone: 'bad', label: 'Unknown', reason: 'The node that serves this page does not report the cluster' };
  } else if (cluster.data && partitions.data) {
    health = healthOf({ ...state, metadata: cluster.data.metadata, stats, nowMs: nodeNow() });
  }
  return {
    cluster: cluster.data,
    partitions: state.partitions,
    down: downNodes(state.nodes),
    departed: useDeparted(state.nodes),
    stats,
    ...useHistory(isMonitor),
    health,
    error,
    updatedAt: cluster.updatedAt,
    refresh: () => [cluster, partitions].forEach(({ refresh }) => refresh()),
  };
}

function useDeparted(nodes: readonly Member[]): string[] {
  const members = useRef(new Set<string>()).current;
  for (const { nodeId, state } of nodes) if (state !== 'removed') members.add(nodeId);
  return nodes.filter(({ nodeId, state }) => state === 'removed' && members.has(nodeId)).map(({ nodeId }) => nodeId);
}

/** The whole history is large, so it is fetched rarely. Frequent requests for its end cover the time in between. */
function useHistory(isMonitor: boolean): HistoryState {
  const { data: whole } = usePoll<History>(isMonitor ? '/v1/cluster/history' : undefined, { intervalMs: 60_000 });
  const { data, error } = usePoll<History>(isMonitor ? '/v1/cluster/history?last=75s' : undefined);
  const kept = useRef<readonly Sample[]>([]);
  return useMemo(() => {
    kept.current = joinSamples([...kept.current, ...(whole?.samples ?? []), ...(data?.samples ?? [])], nodeNow());
    return {
      samples: kept.current,
      intervalMs: (data ?? whole)?.intervalMs ?? 0,
      load: data && error === undefined ? new Map(data.partitions.map((load) => [load.id, load])) : undefined,
      withoutHistory: data?.missing ?? [],
      historyError: error,
    };
  }, [whole, data, error]);
}

export const ClusterContext = createContext<ClusterState | undefined>(undefined);

export function useCluster(): ClusterState {
  const state = useContext(ClusterContext);
  if (state === undefined) throw new Error('useCluster needs a ClusterContext');
  return state;
}
