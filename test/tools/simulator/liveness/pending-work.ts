/**
 * Finds the repairs, moves, drains, splits and scrubs that the core allows, and that have not ended. A move to the sick
 * node is not among them, and nor is the other work on its partition. Such a move must say why it waits.
 */
import type { OperationStatus } from '../../../../src/cluster/admin/change-types.ts';
import { allGroups, type PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { call } from '../workload/client.ts';
import { coreOf, newestMap, type Trouble } from './trouble.ts';

const timeoutMs = 5000;

/** Describes one piece of such work. Resolves with undefined if there is none. Scrubs count if they end after `sinceMs`. */
export async function findPendingWork(trouble: Trouble, sinceMs: number): Promise<string | undefined> {
  const { simulation, sick } = trouble;
  const [absent] = simulation.injector.absentNodes();
  if (absent !== undefined) return `${absent} was wiped and has not rejoined`;
  const moves = await askForMoves(trouble);
  const map = newestMap(simulation);
  if (moves === undefined || map === undefined) return 'the controller does not list its operations';
  const needsSickNode = ({ from, to }: OperationStatus): boolean =>
    sick !== undefined && to.includes(sick.nodeId) && !from.includes(sick.nodeId);
  const move = moves.find((one) => !needsSickNode(one) || one.blockedBy === undefined);
  if (move !== undefined) {
    const { partition, reason, from, to, step, blockedBy } = move;
    return `partition ${partition} moves from ${from.join(', ')} to ${to.join(', ')} (${reason}): ${blockedBy ?? step}`;
  }
  const excused = new Set(moves.map(({ partition }) => partition));
  return pendingRepair(trouble, map, excused) ?? pendingSplit(trouble, excused) ?? pendingScrub(trouble, sinceMs);
}

async function askForMoves(trouble: Trouble): Promise<readonly OperationStatus[] | undefined> {
  const { simulation, random } = trouble;
  const [node] = random.shuffle(coreOf(trouble));
  const admin = node?.admin();
  if (node === undefined || admin === undefined) return undefined;
  const run = () => admin.operations(admin.nowMs() + timeoutMs);
  const outcome = await call({ ...simulation.world, random }, { node, waitMs: 2 * timeoutMs, run });
  return outcome?.type === 'operations' ? outcome.operations : undefined;
}

/** If the core has enough nodes, every group has all its replicas, and none on a node that drains or stays down. */
function pendingRepair(trouble: Trouble, map: PartitionMap, excused: ReadonlySet<PartitionId>): string | undefined {
  const holders = coreOf(trouble).filter(({ nodeId }) => map.node(nodeId)?.standing === 'up');
  if (holders.length < map.replicationFactor) return undefined;
  const down = trouble.plan.lasting === 'down' ? trouble.sick?.nodeId : undefined;
  for (const { id, replicas } of allGroups(map)) {
    if (excused.has(id)) continue;
    if (replicas.length < map.replicationFactor) return `partition ${id} has only ${replicas.length} replicas`;
    const stray = replicas.find(({ nodeId }) => nodeId === down || map.node(nodeId)?.standing === 'draining');
    if (stray !== undefined) return `partition ${id} keeps its replica on ${stray.nodeId}`;
  }
  return undefined;
}

function pendingSplit({ simulation }: Trouble, excused: ReadonlySet<PartitionId>): string | undefined {
  const { splits } = simulation.world;
  return splits?.map.splits
    .filter(({ parent, child }) => !excused.has(parent) && !excused.has(child))
    .map((split) => splits.pendingStep(split))
    .find((step) => step !== undefined);
}

function pendingScrub({ simulation: { world } }: Trouble, sinceMs: number): string | undefined {
  const partition = world.map.partitions.find(({ id }) => world.digests.comparedAt(id) < sinceMs);
  return partition && `no scrub of partition ${partition.id} ends`;
}
