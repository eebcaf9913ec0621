/** The events that make a calm cluster copy data. */
import type { ClusterChange } from '../../../../src/cluster/admin/change-types.ts';
import { replicationFactors } from '../../../../src/topology/replication.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { slackBytes, takersOf } from '../checkers/blocked-moves.ts';
import { isWideEnough } from '../faults/cluster/partition-splits.ts';
import { settle } from '../liveness/trouble.ts';
import type { Random } from '../random.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { EventKind } from '../swarm-parameters.ts';
import { requestChange } from '../workload/operator.ts';
import type { SimNode } from '../world/sim-node.ts';
import { labelsOf } from '../zones.ts';

export interface SpaceEvent {
  /** Completes a sentence, like "after the loss of n1". */
  readonly situation: string;
  /** Called once the disks are small, and the nodes have measured them. */
  readonly begin: () => Promise<void> | void;
  /** The node that is rebuilt, and whether its data fits on its new disk. */
  readonly wiped?: { readonly node: SimNode; readonly fits: boolean };
  /** Called after space was added, once every group has its replicas again. */
  readonly end?: () => void;
}

export interface Setting {
  readonly simulation: Simulation;
  readonly map: PartitionMap;
  readonly random: Random;
}

/** Each returns undefined if the cluster does not allow its event. */
export const events: Readonly<Record<EventKind, (setting: Setting) => SpaceEvent | undefined>> = {
  loss(setting) {
    const node = pickDispensable(setting);
    if (node === undefined || takersOf(setting).length <= setting.map.replicationFactor) return undefined;
    return { situation: `after the loss of ${node.nodeId}`, begin: () => node.kill(), end: () => node.start() };
  },

  drain(setting) {
    const members = takersOf(setting);
    if (members.length <= setting.map.replicationFactor) return undefined;
    const { nodeId } = setting.random.pick(members);
    return {
      situation: `during the drain of ${nodeId}`,
      begin: () => request(setting, { type: 'remove_node', nodeId }),
    };
  },

  join(setting) {
    const { simulation, map, random } = setting;
    const newcomer = simulation.nodes.find(({ nodeId }) => map.node(nodeId) === undefined);
    if (newcomer === undefined) return undefined;
    const { nodeId } = newcomer;
    const addresses = { http: `http://${nodeId}:1`, peer: `${nodeId}:1` };
    const node = { nodeId, ...addresses, labels: labelsOf(simulation.swarm, nodeId), weight: random.pick([1, 1, 2]) };
    return { situation: `after the join of ${nodeId}`, begin: () => request(setting, { type: 'add_node', node }) };
  },

  /** The new disk is either just large enough, with less than the margin to spare, or too small. */
  wipe(setting) {
    const { simulation, random } = setting;
    const node = pickDispensable(setting);
    if (node === undefined) return undefined;
    const fits = random.chance(0.7);
    const begin = (): void => {
      const dataBytes = node.disk.usage.storedBytes() * (fits ? 1 : random.between(0.2, 0.9));
      node.disk.setCapacity(simulation.world.config.storage.diskFreeBytesMin + dataBytes + slackBytes(simulation));
      simulation.injector.wipe(node);
    };
    return { situation: `after ${node.nodeId} was wiped`, begin, wiped: { node, fits } };
  },

  factor(setting) {
    const factor = replicationFactors.find((one) => one > setting.map.replicationFactor);
    if (factor === undefined || factor > takersOf(setting).length) return undefined;
    return {
      situation: `after the factor was raised to ${factor}`,
      begin: () => request(setting, { type: 'set_replicas', factor }),
    };
  },

  split(setting) {
    const { world, swarm } = setting.simulation;
    const [partition] = setting.random.shuffle(world.map.partitions.filter((one) => isWideEnough(world.map, one)));
    if (!swarm.splits || partition === undefined) return undefined;
    return {
      situation: `after a split of partition ${partition.id} was requested`,
      begin: () => request(setting, { type: 'split_partition', partition: partition.id }),
    };
  },
};

/** The rules hold whether or not the change is accepted. */
export async function request(setting: Setting, change: ClusterChange): Promise<void> {
  const { simulation, random } = setting;
  await settle(simulation, requestChange({ world: simulation.world, random, nodes: takersOf(setting) }, change));
}

function pickDispensable(setting: Setting): SimNode | undefined {
  const { raftChecker } = setting.simulation.world;
  return setting.random.shuffle(takersOf(setting)).find(({ nodeId }) => raftChecker.toleratesLossOf(nodeId));
}
