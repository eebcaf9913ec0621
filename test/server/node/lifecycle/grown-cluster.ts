/** A cluster on virtual time that has outgrown its initial members. */
import type { ClusterChange } from '../../../../src/cluster/admin/change-types.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { Nodes, type NodesOptions } from '../world.ts';

const changeWithinMs = 120_000;

export async function startGrown(added: readonly string[], options: NodesOptions = {}): Promise<Nodes> {
  const settings = { limits: { bootstrapWaitMs: 1000 }, ...options.settings };
  const nodes = await Nodes.start({ announces: true, ...options, settings });
  await grow(nodes, added);
  return nodes;
}

export async function grow(nodes: Nodes, added: readonly string[]): Promise<void> {
  for (const name of added) {
    nodes.addMachine(name).start();
    const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
    await change(nodes, 'n1', { type: 'add_node', node });
    await nodes.until(() => nodes.node(name).admin()?.readiness().ready === true, changeWithinMs);
  }
}

export async function change(nodes: Nodes, at: string, request: ClusterChange): Promise<void> {
  const admin = nodes.node(at).admin()!;
  nodes.world.scheduler.maySettlePromises();
  const changed = admin.changeCluster(request, { dryRun: false, deadlineAt: admin.nowMs() + 5000 });
  const { outcome } = await nodes.done(nodes.node(at).counted(changed));
  if (outcome.type !== 'accepted') throw new Error(`the change was not accepted: ${JSON.stringify(outcome)}`);
}

export async function drain(nodes: Nodes, at: string, names: readonly string[]): Promise<void> {
  for (const nodeId of names as NodeId[]) {
    await change(nodes, at, { type: 'remove_node', nodeId });
    await nodes.until(() => nodes.node(at).map()?.node(nodeId)?.standing === 'removed', changeWithinMs);
    await nodes.run(2000);
  }
}

/** Wipes and restarts these nodes. Resolves with what each does ten seconds later. */
export async function restartEmpty(nodes: Nodes, names: readonly string[], downMs = 5000): Promise<string[]> {
  const wiped = names.map((name) => nodes.node(name));
  for (const node of wiped) node.wipe();
  await nodes.run(downMs);
  for (const node of wiped) node.start();
  const phaseOf = (name: string) => nodes.node(name).identity()?.identity().formation.phase;
  // The Raft checker would report a new cluster as replicas that return from the dead.
  const hasFormed = await nodes
    .untilEvent(() => names.some((name) => phaseOf(name) === 'formed'), 10_000)
    .catch((error: unknown) => {
      if (!names.some((name) => phaseOf(name) === 'formed')) throw error;
      return true;
    });
  if (hasFormed) return ['a new cluster'];
  return wiped.map((node) => {
    const hosts = node.joinAddresses().map((address) => new URL(address).hostname);
    return node.state() === 'starting' ? `asks ${hosts.sort().join(', ')}` : 'waits';
  });
}
