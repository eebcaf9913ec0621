/**
 * Chooses the one node that leads all data partitions under `placement.leaders: "together"`. Safety does not depend on
 * the choice, because that node must still win each election.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import type { Config } from '../../../config/config.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import { partitionStatuses, type StatusReports } from '../../admin/status.ts';
import type { PartitionMap } from '../../map/partition-map.ts';

export interface LeaderHostPorts {
  readonly map: PartitionMap;
  readonly clock: Clock;
  readonly reports: () => Promise<StatusReports>;
}

/** A node is slow if it takes longer than this to store and apply what its leaders have committed. */
export const catchUpMsMax = 1000;

/**
 * Leaders are together only while every node holds every partition. Otherwise an added node would add no capacity.
 * A node that is down still counts, so a restart does not change the layout.
 */
export function keepsLeadersTogether(map: PartitionMap, leaders: Config['placement']['leaders']): boolean {
  const holdsAll = (nodeId: NodeId): boolean =>
    map.partitions.every(({ replicas }) => replicas.some((replica) => replica.nodeId === nodeId));
  return leaders === 'together' && map.nodes.every(({ nodeId, standing }) => standing !== 'up' || holdsAll(nodeId));
}

/**
 * Returns the eligible node that already leads most, which takes the fewest transfers, or undefined if all are slow.
 *
 * A leader whose disk stalls gives up only the partitions that are written, so it may still lead most. It then lags in
 * the others, which excludes it.
 */
export async function chooseLeaderHost(
  ports: LeaderHostPorts,
  eligible: readonly NodeId[],
  reports: StatusReports,
): Promise<NodeId | undefined> {
  const { map, clock } = ports;
  const partitions = partitionStatuses(map, reports);
  const leads = (nodeId: NodeId): number => partitions.filter(({ leader }) => leader === nodeId).length;
  const ranked = eligible.toSorted((one, other) => leads(other) - leads(one));
  const committed = new Map(partitions.map(({ id, commitIndex }) => [id, commitIndex]));
  const hasCaughtUp = (nodeId: NodeId, latest: StatusReports): boolean => {
    const own = new Map(latest.get(nodeId)?.map((replica) => [replica.partition, replica]));
    return partitionStatuses(map, latest).every(({ id, leader, replicas }) => {
      if (leader === nodeId) return true;
      const report = own.get(id);
      if (report?.state !== 'ok' || report.role === 'learner') return false;
      const matchIndex = replicas.find((replica) => replica.nodeId === nodeId)?.matchIndex ?? 0;
      return Math.min(matchIndex, report.appliedIndex) >= (committed.get(id) ?? 0);
    });
  };
  if (ranked[0] === undefined || hasCaughtUp(ranked[0], reports)) return ranked[0];
  // Under load, a healthy follower lags a little at any one moment.
  await sleep(clock, catchUpMsMax);
  const later = await ports.reports();
  return ranked.find((nodeId) => hasCaughtUp(nodeId, later));
}
