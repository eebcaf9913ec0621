/** Faults that stay. Each affects only one node and its links, so the other nodes form a healthy core. */
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { Random } from '../random.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { SocketNetwork } from '../world/sockets/socket-network.ts';
import type { World } from '../world/world.ts';

export interface LastingContext {
  readonly simulation: {
    readonly world: World;
    readonly nodes: readonly SimNode[];
    readonly injector: { wipe(node: SimNode): void };
  };
  readonly sockets: SocketNetwork;
  readonly random: Random;
  readonly node: SimNode;
  /** The other members. */
  readonly others: readonly NodeId[];
  readonly thinBytesPerSecond: number;
  readonly isOver: () => boolean;
}

/** By the name that `--liveness` accepts. */
export const lastingFaults = {
  /** It rejoins with an empty disk, and is a part of the core again. */
  wiped: ({ simulation, node }) => simulation.injector.wipe(node),
  down: ({ node }) => node.kill(),
  /** It cannot connect to its peers, but they can connect to it. */
  mute: (context) => oneWay(context, (peer) => [context.node.nodeId, peer]),
  /** Its peers cannot connect to it, but it can connect to them. */
  deaf: (context) => oneWay(context, (peer) => [peer, context.node.nodeId]),
  /** Only the link to one peer is cut. */
  cut: ({ sockets, random, node, others }) => {
    const peer = random.pick(others);
    sockets.addFirewall(node.nodeId, peer, 'drop');
    sockets.addFirewall(peer, node.nodeId, 'drop');
  },
  /** It receives slowly, and sometimes sends slowly too. */
  thin: ({ simulation, sockets, random, node, thinBytesPerSecond }) => {
    const sendsSlowly = random.chance(0.5);
    for (const { nodeId } of simulation.nodes) {
      sockets.wire(nodeId, node.nodeId).bytesPerSecond = thinBytesPerSecond;
      if (sendsSlowly) sockets.wire(node.nodeId, nodeId).bytesPerSecond = thinBytesPerSecond;
    }
  },
  /** Its round trips take longer. */
  slow: ({ simulation, sockets, random, node }) => {
    const extraMs = random.between(200, 800);
    for (const { nodeId } of simulation.nodes) sockets.wire(node.nodeId, nodeId).extraMs = extraMs;
  },
  /** It freezes for some seconds, again and again. */
  freezing: ({ simulation, random, node, isOver }) => {
    const { scheduler } = simulation.world;
    const frozenMs = random.between(1000, 5000);
    const awakeMs = random.between(3000, 8000);
    const freeze = (): void => {
      if (isOver()) return;
      node.pause();
      scheduler.after(frozenMs, () => node.resume());
      scheduler.after(frozenMs + awakeMs, freeze);
    };
    freeze();
  },
} satisfies Record<string, (context: LastingContext) => void>;

export type LastingKind = keyof typeof lastingFaults;

export const lastingKinds = Object.keys(lastingFaults) as readonly LastingKind[];

/** Mostly towards all peers, and sometimes towards one. */
function oneWay(
  { simulation, sockets, random, others }: LastingContext,
  route: (peer: NodeId) => readonly [dialer: NodeId, listener: NodeId],
): void {
  const firewall = random.pick(['drop', 'reject'] as const);
  const peers = random.chance(0.75) ? simulation.nodes.map(({ nodeId }) => nodeId) : [random.pick(others)];
  for (const peer of peers) sockets.addFirewall(...route(peer), firewall);
}
