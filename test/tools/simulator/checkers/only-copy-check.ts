/**
 * A node that finds corruption must not quarantine the only copy of a partition, whatever the target replication
 * factor. No fault corrupts such a disk, because it could not be repaired, so this check asks for the node's decision.
 *
 * The node decides by its stored map, so the rule applies once that map lists the group's only voter.
 */
import { storedMap } from '../../../../src/cluster/map/stored-map.ts';
import { rebuildSources } from '../../../../src/server/node/quarantine/quarantined-directory.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';

export function checkOnlyCopies({ map, raftChecker, config, violated }: World, nodes: readonly SimNode[]): void {
  for (const { id } of [map.metadata, ...map.partitions]) {
    const nodeId = raftChecker.soleVoter(id);
    const identity = nodes.find((node) => node.nodeId === nodeId)?.identity();
    if (nodeId === undefined || identity === undefined) continue;
    const listed = storedMap(identity)?.partition(id)?.replicas;
    if (listed?.length !== 1 || listed[0]?.nodeId !== nodeId) continue;
    if (rebuildSources({ config: { ...config, nodeId }, identity, joinAt: undefined }).length === 0) continue;
    violated(new Violation('quarantine', `${nodeId} would quarantine the only copy of the partition`, id));
  }
}
