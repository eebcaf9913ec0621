/** An original cluster and its empty duplicate, on virtual time and the production transport. */
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { SimNode } from '../../../tools/simulator/world/sim-node.ts';
import type { Nodes } from '../world.ts';
import { startGrown } from './grown-cluster.ts';

/** Covers many refused handshakes, each of which starts a check. */
export const watchedMs = 15_000;

/** Returns the list to which a node adds its id when it decides to stop. It takes effect at the nodes' next start. */
export function watchStops(machines: readonly SimNode[]): string[] {
  const stopped: string[] = [];
  for (const machine of machines) {
    const onDuplicate = (): void => {
      if (!stopped.includes(machine.nodeId)) stopped.push(machine.nodeId);
      machine.halt();
    };
    machine.startHooks.push({ parts: () => ({ onDuplicate }) });
  }
  return stopped;
}

/** A single node that has grown to three, with three copies. */
export async function startOriginal(): Promise<Nodes> {
  const nodes = await startGrown(['n2', 'n3'], { nodes: 1, replicationFactor: 'auto', sockets: true });
  await nodes.run(10_000);
  return nodes;
}

/** Stops every node of the original, and lets the empty machines bootstrap. */
export async function formDuplicate(nodes: Nodes, duplicates: readonly SimNode[]): Promise<void> {
  for (const node of nodes.all) node.kill();
  for (const node of duplicates) node.start();
  await nodes.until(() => duplicates.every((node) => node.admin()?.readiness().ready === true));
}

/** The duplicate has a quorum, lists n1, and seems older. Resolves with the nodes of the original that stop. */
export async function returnAmongDuplicates(): Promise<string[]> {
  const nodes = await startGrown([], { sockets: true });
  const duplicates = nodes.duplicateMachines(-3_600_000);
  const stopped = watchStops(nodes.all);
  await formDuplicate(nodes, duplicates);
  duplicates[0]!.kill();
  nodes.node('n1').start();
  await nodes.run(watchedMs);
  return stopped;
}

/** Resolves with the nodes of the duplicate that stop. */
export async function loseQuorumAtIntroduction(): Promise<string[]> {
  const nodes = await startOriginal();
  const survivors = [nodes.node('n2'), nodes.node('n3')];
  const duplicates = nodes.duplicateMachines();
  const stopped = watchStops(duplicates);
  const pauseFollower = (): void => survivors.find((node) => node.replica(0 as PartitionId)?.leads !== true)?.pause();
  duplicates[0]!.startHooks.push({
    parts: ({ startTransport }) => ({
      startTransport: ({ handlers, ...binding }) => {
        const onProbe: typeof handlers.onProbe = (...probe) => {
          pauseFollower();
          return handlers.onProbe!(...probe);
        };
        return startTransport({ ...binding, handlers: { ...handlers, onProbe } });
      },
    }),
  });
  await formDuplicate(nodes, duplicates);
  // The controller has read its group in this term before it meets the duplicate.
  for (const { nodeId } of survivors) nodes.world.sockets!.addFirewall(nodeId, duplicates[0]!.nodeId, 'reject');
  for (const node of survivors) node.start();
  await nodes.run(5000);
  nodes.world.sockets!.heal();
  await nodes.run(watchedMs);
  return stopped;
}
