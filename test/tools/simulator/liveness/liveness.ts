/**
 * A lasting fault, as in TigerBeetle's simulator. Once the random faults are over, one node gets a fault that stays. The
 * other nodes are a healthy core with a quorum of every group, and the clients keep writing. The cluster must serve and
 * heal all the same, and tell the truth about the failures that it would survive. An operator may meanwhile add a node,
 * drain one, cancel that drain, or split a partition. The checks are:
 *
 * - Every partition accepts a write through the core, again and again (`service-probe.ts`).
 * - Every repair, move, drain, split and scrub that the core allows ends (`pending-work.ts`).
 * - A value that needs several seconds on a thin link arrives (`large-value.ts`).
 * - When the status of any node says that a node may fail, a random node of the core is killed. Every partition must go
 *   on serving, without time for a snapshot (`may-fail.ts`).
 *
 * The fault is then healed, and the usual checks follow.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { ClusterChange } from '../../../../src/cluster/admin/change-types.ts';
import { isWideEnough } from '../faults/cluster/partition-splits.ts';
import { isQuiesced } from '../faults/network/isolate-leader.ts';
import { Random } from '../random.ts';
import { settledWithinMs } from '../recovery-bounds.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { LivenessPlan } from '../swarm-parameters.ts';
import { sleep } from '../workload/client.ts';
import { requestChange } from '../workload/operator.ts';
import type { SimNode } from '../world/sim-node.ts';
import { labelsOf } from '../zones.ts';
import { checkLargeValueArrives } from './large-value.ts';
import { lastingFaults } from './lasting-faults.ts';
import { checkAnyNodeMayFail } from './may-fail.ts';
import { findPendingWork } from './pending-work.ts';
import { ServiceProbe } from './service-probe.ts';
import { coreOf, expectToEnd, newestMap, storedBytes, transferMs, type Trouble } from './trouble.ts';

/** Longer than the time for which a node may be down before its replicas are rebuilt. */
const lastsMsMin = 30_000;
const operatorWaitsMsMax = 10_000;

/** Heals the random faults first, and the lasting one before it resolves. */
export async function runUnderLastingFault(simulation: Simulation, plan: LivenessPlan): Promise<void> {
  const { world, injector, workload, hasFailed, run } = simulation;
  const { sockets, scheduler, trace } = world;
  assert(sockets !== undefined, 'a lasting fault needs sockets');
  if (hasFailed()) return;
  injector.heal();
  // No later operation counts as calm.
  workload.onSettled = () => undefined;
  const random = new Random(world.seed, 'lasting fault');
  const trouble: Trouble = { simulation, plan, random, sick: undefined };
  const probe = new ServiceProbe(trouble);
  probe.start();
  await run(random.magnitude(10, 5000));
  const node = await chooseNode(trouble);
  if (node === undefined) return;

  const sinceMs = scheduler.now();
  let isOver = false;
  const others = coreOf(trouble).flatMap((other) => (other === node ? [] : [other.nodeId]));
  trace.note(() => `lasting fault: ${node.nodeId} is ${plan.lasting}`);
  probe.situation = `while ${node.nodeId} is ${plan.lasting}`;
  lastingFaults[plan.lasting]({ ...plan, simulation, sockets, random, node, others, isOver: () => isOver });
  if (plan.lasting !== 'wiped') trouble.sick = node;
  operate(trouble).catch(world.violated);

  await checkLargeValueArrives(trouble);
  await run(sinceMs + lastsMsMin - scheduler.now());
  const failure = `work that the core allows does not end ${probe.situation}`;
  await expectToEnd(simulation, workMs(trouble), failure, () => findPendingWork(trouble, sinceMs));
  if (!hasFailed()) await checkAnyNodeMayFail(trouble, probe);

  isOver = true;
  probe.stop();
  sockets.heal();
  node.resume();
  node.start();
}

/** Waits until the groups can spare a node. It prefers the leader of a quiesced group, whose followers trust it. */
async function chooseNode(trouble: Trouble): Promise<SimNode | undefined> {
  const { simulation, random } = trouble;
  const { map, raftChecker } = simulation.world;
  const spare = (): SimNode[] => coreOf(trouble).filter(({ nodeId }) => raftChecker.toleratesLossOf(nodeId));
  await expectToEnd(simulation, workMs(trouble), 'a repair does not end under steady writes', async () =>
    spare().length > 0 ? undefined : ((await findPendingWork(trouble, 0)) ?? 'no node can be spared'),
  );
  const quiesced = map.partitions.filter((partition) => isQuiesced(simulation, partition));
  const candidates = simulation.hasFailed() ? [] : random.shuffle(spare());
  return candidates.find((node) => quiesced.some(({ id }) => node.replica(id)?.leads === true)) ?? candidates[0];
}

/** An operator adds a node, drains one, cancels that and splits a partition, as far as the seed and the cluster allow. */
async function operate(trouble: Trouble): Promise<void> {
  const { simulation, random } = trouble;
  const { world, swarm, nodes } = simulation;
  const request = (change: ClusterChange): Promise<unknown> =>
    requestChange({ world, random, nodes: coreOf(trouble) }, change);
  await sleep(world.scheduler, random.between(0, operatorWaitsMsMax));
  const newcomer = nodes.find(({ nodeId }) => newestMap(simulation)?.node(nodeId) === undefined);
  if (newcomer !== undefined && random.chance(0.5)) {
    const { nodeId } = newcomer;
    const addresses = { http: `http://${nodeId}:1`, peer: `${nodeId}:1` };
    await request({ type: 'add_node', node: { nodeId, ...addresses, labels: labelsOf(swarm, nodeId), weight: 1 } });
  }
  const staying = coreOf(trouble).filter(({ nodeId }) => newestMap(simulation)?.node(nodeId)?.standing === 'up');
  if (staying.length > swarm.replicationFactor && random.chance(0.5)) {
    const { nodeId } = random.pick(staying);
    await request({ type: 'remove_node', nodeId });
    await sleep(world.scheduler, random.magnitude(10, operatorWaitsMsMax));
    if (random.chance(0.3)) await request({ type: 'cancel_drain', nodeId });
  }
  const [partition] = random.shuffle(world.map.partitions.filter((one) => isWideEnough(world.map, one)));
  if (swarm.splits && partition !== undefined) await request({ type: 'split_partition', partition: partition.id });
}

/** Each node may get a copy of all data, and some twice. Each partition waits for its scrub, and is read once. */
function workMs(trouble: Trouble): number {
  const { simulation, plan } = trouble;
  const { swarm, nodes } = simulation;
  const scrubsMs = 2 * swarm.scrubEveryMs + (4 * 1000 * storedBytes(plan)) / swarm.scrubBytesPerSecondMax;
  return settledWithinMs + 2 * nodes.length * transferMs(trouble) + scrubsMs;
}
