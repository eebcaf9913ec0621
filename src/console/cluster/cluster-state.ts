/** Polls the cluster's state once for all views, so that the plots keep their history while the user browses keys. */
import { createContext } from 'preact';
import { useContext, useMemo, useRef } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { nodeNow } from '../api/http.ts';
import type { Cluster, NodeStats, Partition } from '../api/types.ts';
import type { Access } from '../session/access.ts';
import { usePoll, type Polled } from '../ui/use-poll.ts';
import { healthOf, type Health } from './health.ts';
import { sampleBetween, type Sample } from './samples.ts';

export interface ClusterState {
  readonly cluster: Cluster | undefined;
  readonly partitions: readonly Partition[];
  readonly stats: readonly NodeStats[];
  /** Oldest first. */
  readonly samples: readonly Sample[];
  readonly health: Health;
  /** Why the state above is outdated. */
  readonly error: Error | undefined;
  readonly updatedAt: number | undefined;
  readonly refresh: () => void;
}

const historyMs = 10 * 60_000;

export function useClusterState({ isMonitor }: Access): ClusterState {
  // A hidden tab's title shows the health, so these keep polling.
  const options = { whileHidden: true };
  const cluster = usePoll<Cluster>('/v1/cluster', options);
  const partitions = usePoll<ResponseBody<'partitions'>>('/v1/cluster/partitions', options);
  const polledStats = usePoll<ResponseBody<'clusterStats'>>(isMonitor ? '/v1/cluster/stats' : undefined, options);
  const stats = polledStats.data?.nodes ?? [];
  const error = cluster.error ?? partitions.error;
  let health: Health = { tone: 'neutral', label: 'Connecting', reason: 'Waiting for the node’s first response' };
  if (error !== undefined) {
    health = { tone: 'bad', label: 'Unknown', reason: 'The node that serves this page does not report the cluster' };
  } else if (cluster.data && partitions.data) {
    health = healthOf({ nodes: cluster.data.nodes, partitions: partitions.data, stats, nowMs: nodeNow() });
  }
  return {
    cluster: cluster.data,
    partitions: partitions.data ?? [],
    stats,
    samples: useSamples(polledStats),
    health,
    error,
    updatedAt: cluster.updatedAt,
    refresh: () => [cluster, partitions].forEach(({ refresh }) => refresh()),
  };
}

function useSamples({ data, error, updatedAt = 0 }: Polled<ResponseBody<'clusterStats'>>): readonly Sample[] {
  const history = useRef<{ nodes: readonly NodeStats[]; samples: readonly Sample[] }>({ nodes: [], samples: [] });
  return useMemo(() => {
    const { nodes: before, samples: all } = history.current;
    // A failed poll becomes a gap in the plots.
    const [nodes, atMs] = error === undefined ? [data?.nodes ?? [], updatedAt] : [[], Date.now()];
    const kept = all.filter((sample) => sample.atMs > atMs - historyMs && sample.atMs < atMs);
    history.current = { nodes, samples: before.length === 0 ? kept : [...kept, sampleBetween(before, nodes, atMs)] };
    return history.current.samples;
  }, [data, error]);
}

export const ClusterContext = createContext<ClusterState | undefined>(undefined);

export function useCluster(): ClusterState {
  const state = useContext(ClusterContext);
  if (state === undefined) throw new Error('useCluster needs a ClusterContext');
  return state;
}
