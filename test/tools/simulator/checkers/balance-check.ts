/** Checks that a settled cluster is balanced. It looks at the Raft groups themselves, not at the controller's plan. */
import { decodeRecord, metadataPartition, nodeKey } from '../../../../src/cluster/map/records.ts';
import { quotasOf } from '../../../../src/cluster/planner/quotas.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';
import { findZoneMajority } from './zone-check.ts';

export interface GroupLayout {
  readonly id: PartitionId;
  readonly leader: string;
  readonly hosts: readonly string[];
}

/** Describes an imbalance of the running cluster; undefined if there is none. */
export function findImbalance({ map, config }: World, nodes: readonly SimNode[]): string | undefined {
  const groups: GroupLayout[] = [];
  for (const { id } of [map.metadata, ...map.partitions]) {
    const leader = nodes.find((node) => node.replica(id)?.status().role === 'leader');
    const hosts = leader?.replica(id)?.status().configuration.hosts;
    if (leader === undefined || hosts === undefined) return `partition ${id} has no leader`;
    groups.push({ id, leader: leader.nodeId, hosts: [...hosts.values()] });
  }
  const metadata = nodes.find(({ nodeId }) => nodeId === groups[0]?.leader)?.replica(metadataPartition);
  const records = nodes.flatMap(({ nodeId }) => {
    const stored = metadata?.staleRead(nodeKey(nodeId))?.record;
    const decoded = stored && decodeRecord(nodeKey(nodeId), stored.value);
    return decoded?.type === 'node' ? [decoded.record] : [];
  });
  const weights = new Map<string, number>();
  const zones = new Map<string, string | undefined>();
  for (const { nodeId, standing, weight, labels } of [...map.nodes, ...records]) {
    zones.set(nodeId, labels['zone']);
    if (standing === 'up') weights.set(nodeId, weight);
    else weights.delete(nodeId);
  }
  const exposed = findZoneMajority(groups, new Map([...zones].filter(([nodeId]) => weights.has(nodeId))));
  if (exposed !== undefined) return exposed;
  // Until membership changes, the bootstrap placement stands; it does not count the metadata group.
  const replicas = records.length === 0 ? undefined : replicaImbalance(groups, weights, zones);
  const holdAll = groups.every(({ id, hosts }) => id === metadataPartition || hosts.length === weights.size);
  const isPreferred = (nodeId: string): boolean =>
    config.placement.leaderZones.some((zone) => zone === zones.get(nodeId));
  const choices = groups.map((group) => {
    return group.hosts.some(isPreferred) ? { ...group, hosts: group.hosts.filter(isPreferred) } : group;
  });
  const misplaced = choices.find(({ leader, hosts }) => hosts.some(isPreferred) && !isPreferred(leader));
  if (misplaced !== undefined) return `${misplaced.leader} leads partition ${misplaced.id} outside the leader zones`;
  return replicas ?? (config.placement.leaders === 'together' && holdAll ? leadersApart : leaderImbalance)(choices);
}

/**
 * Every member must be less than one replica away from its weighted share. Zones may prevent that, and then no single
 * move may be left that improves the balance without putting more of a group into one zone.
 */
export function replicaImbalance(
  groups: readonly GroupLayout[],
  weights: ReadonlyMap<string, number>,
  zones: ReadonlyMap<string, string | undefined> = new Map(),
): string | undefined {
  const replicas = groups.flatMap(({ hosts }) => hosts);
  const shares = quotasOf({ weights: [...weights.values()], total: replicas.length, each: groups.length });
  const hasZones = [...zones.values()].some((zone) => zone !== undefined);
  const excesses = new Map<string, number>();
  for (const [index, nodeId] of [...weights.keys()].entries()) {
    const count = replicas.filter((host) => host === nodeId).length;
    const share = shares[index] ?? 0;
    excesses.set(nodeId, count - share);
    if (!hasZones && Math.abs(count - share) >= 1)
      return `${nodeId} holds ${count} replicas, but its share is ${share.toFixed(2)}`;
  }
  return hasZones ? missedMove(groups, excesses, zones) : undefined;
}

function missedMove(
  groups: readonly GroupLayout[],
  excesses: ReadonlyMap<string, number>,
  zones: ReadonlyMap<string, string | undefined>,
): string | undefined {
  for (const { id, hosts } of groups) {
    for (const from of hosts) {
      const staying = hosts.filter((host) => host !== from).flatMap((host) => zones.get(host) ?? []);
      const sharing = (nodeId: string): number => staying.filter((zone) => zone === zones.get(nodeId)).length;
      for (const [to, excess] of excesses) {
        const improves = (excesses.get(from) ?? 0) - excess > 1.001;
        if (improves && !hosts.includes(to) && sharing(to) <= sharing(from)) {
          return `moving partition ${id} from ${from} to ${to} would improve the balance`;
        }
      }
    }
  }
  return undefined;
}

/** One node must lead all data partitions. */
export function leadersApart(groups: readonly GroupLayout[]): string | undefined {
  const leaders = new Set(groups.filter(({ id }) => id !== metadataPartition).map(({ leader }) => leader));
  return leaders.size > 1 ? `the leaders are on ${[...leaders].join(', ')}, not together` : undefined;
}

/** No leader of a data partition may lead two partitions more than one of its followers does. */
export function leaderImbalance(groups: readonly GroupLayout[]): string | undefined {
  const data = groups.filter(({ id }) => id !== metadataPartition);
  const leads = (nodeId: string): number => data.filter(({ leader }) => leader === nodeId).length;
  for (const { leader, hosts } of data) {
    const lighter = hosts.find((host) => leads(host) <= leads(leader) - 2);
    if (lighter !== undefined)
      return `${leader} leads ${leads(leader)} partitions, but ${lighter} leads ${leads(lighter)}`;
  }
  return undefined;
}
