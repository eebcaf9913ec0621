/**
 * A dry run changes nothing, whatever happens to its request. The dry runs here include changes that nothing else in
 * the run asks for, so a directory record of such a change must come from one of them.
 */
import { replicationFactors } from '../../../../../src/topology/replication.ts';
import type { ClusterChange } from '../../../../../src/cluster/admin/change-types.ts';
import type { MetadataRecord } from '../../../../../src/cluster/map/records.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';

/** More than any seed has or reaches. */
const partitionCount = 70;

export function drawDryRun({ world, nodes }: Simulation, random: Random): ClusterChange {
  const { nodeId } = random.pick(nodes);
  const partition = random.pick(world.map.partitions).id;
  return random.pick<ClusterChange>([
    { type: 'rebalance' },
    { type: 'remove_node', nodeId },
    { type: 'cancel_drain', nodeId },
    { type: 'readmit_node', nodeId },
    { type: 'set_replicas', factor: random.pick(replicationFactors) },
    { type: 'split_partition', partition },
    { type: 'cancel_splits', partition },
    { type: 'set_partitions', count: partitionCount, auto: random.chance(0.5) },
    { type: 'revoke_certificate', serial: '1A', force: true },
  ]);
}

/** Call it for each record that the metadata group applies. */
export function checkNotFromDryRun(simulation: Simulation, record: MetadataRecord): void {
  if (!isUnrequested(simulation, record)) return;
  throw new Violation('dry runs', `only a dry run has asked for the record ${JSON.stringify(record)}`);
}

function isUnrequested({ swarm }: Simulation, { type, record }: MetadataRecord): boolean {
  switch (type) {
    case 'partitioning':
      return record.count === partitionCount;
    case 'split':
      return !swarm.splits;
    case 'replication':
      return swarm.factorChangeEveryMs === 0 && !swarm.smallDisks;
    case 'node':
      return record.standing === 'draining' && swarm.clusterChangeEveryMs === 0;
    default:
      return type === 'revocations';
  }
}
