import { layoutOf } from '../../src/topology/status-layout.ts';
import { reportSurvival } from '../../src/topology/survival.ts';
import type { NodeStatus, StoreStatus } from '../../src/client/connect.ts';

/**
 * A status in which a node's zone is its name without the last digit, and `n` stands for none. The first group is the
 * metadata group. `states` has the nodes that are not up or hold nothing.
 */
export function statusOf(groups: readonly string[], states: Record<string, NodeStatus['state'] | 'in_doubt'> = {}) {
  const [metadata, ...partitions] = groups.map((group, id) => {
    const replicas = group.split(' ').map((nodeId) => {
      const running = states[nodeId] === 'in_doubt' ? 'in_doubt' : 'ok';
      return {
        nodeId,
        role: 'follower',
        matchIndex: 1,
        lag: 0,
        state: states[nodeId] === 'down' ? 'unreachable' : running,
      } as const;
    });
    return {
      id,
      range: [0, 1] as const,
      leader: replicas[0]!.nodeId,
      term: 1,
      commitIndex: 1,
      appliedIndex: 1,
      replicas,
    };
  });
  const ids = [...new Set([...groups.join(' ').split(' '), ...Object.keys(states)])].sort();
  const nodes = ids.map((nodeId): NodeStatus => {
    const labels = nodeId.startsWith('n') ? {} : { zone: nodeId.slice(0, -1) };
    const state = states[nodeId] ?? 'up';
    return {
      nodeId,
      http: 'http://127.0.0.1:1',
      peer: '127.0.0.1:2',
      labels,
      state: state === 'in_doubt' ? 'up' : state,
      leads: 0,
      replicas: 1,
      holdsMetadata: metadata!.replicas.some((replica) => replica.nodeId === nodeId),
    };
  });
  const target = metadata!.replicas.length;
  const replication = { target, achieved: target, pending: 0 };
  const status = { clusterId: 'c', name: 'x', nodes, partitions, metadata: metadata!, replication };
  return { ...status, survival: reportSurvival(layoutOf(status)) } satisfies StoreStatus;
}
