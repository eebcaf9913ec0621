/** Changes the membership of a settled cluster, so that its initial members no longer hold all of its data. */
import type { ClusterChange } from '../../../../../src/cluster/admin/change-types.ts';
import { memberNodes } from '../../../../../src/cluster/map/partition-map.ts';
import { leaderStatus } from '../../checkers/settled-check.ts';
import { additionOf } from '../../faults/disk/wiped-nodes.ts';
import { checkClusterSettles } from '../../final-checks.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import type { SimNode } from '../../world/sim-node.ts';
import { runWhile } from '../waiting.ts';

const changeTimeoutMs = 5000;
/** A change whose request timed out may still take effect in this time. */
const lateChangeMs = 3000;

/** Adds the reserve, and often drains initial members, but never the last one. A change that is refused is omitted. */
export async function reshape(simulation: Simulation, random: Random): Promise<void> {
  const { nodes, swarm } = simulation;
  // The check of progress has killed some.
  for (const node of nodes) node.start();
  await settle(simulation);
  for (const node of nodes.slice(swarm.nodes)) {
    if (node.disk.isUnformed()) await request(simulation, additionOf(simulation, node));
  }
  await settle(simulation);
  const initial = random.shuffle(membersNow(simulation).filter((node) => nodes.indexOf(node) < swarm.nodes));
  if (initial.length < 2 || random.chance(0.4)) return;
  for (const { nodeId } of initial.slice(random.chance(0.5) ? 1 : random.whole(1, initial.length - 1))) {
    await request(simulation, { type: 'remove_node', nodeId });
  }
  await settle(simulation);
}

export function membersNow(simulation: Simulation): readonly SimNode[] {
  const map = controllerOf(simulation)?.map();
  const members = map === undefined ? [] : memberNodes(map);
  return simulation.nodes.filter((node) => members.some(({ nodeId }) => nodeId === node.nodeId));
}

async function settle(simulation: Simulation): Promise<void> {
  await simulation.run(lateChangeMs);
  await checkClusterSettles(simulation);
}

function controllerOf({ world, nodes }: Simulation): SimNode | undefined {
  const { id } = world.map.metadata;
  const term = leaderStatus(nodes, id)?.term;
  return term && nodes.find(({ nodeId }) => nodeId === world.raftChecker.leaderOf(id, term));
}

async function request(simulation: Simulation, change: ClusterChange): Promise<void> {
  const contact = controllerOf(simulation);
  const admin = contact?.admin();
  if (contact === undefined || admin === undefined) return;
  const { scheduler, violated } = simulation.world;
  let endsAt = scheduler.now() + changeTimeoutMs;
  scheduler.maySettlePromises();
  contact
    .counted(admin.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs }))
    .then(() => (endsAt = 0), violated);
  await runWhile(simulation, () => scheduler.now() < endsAt);
}
