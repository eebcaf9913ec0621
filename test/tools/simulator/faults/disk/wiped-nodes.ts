/**
 * Wipes the disk of a node, which returns under its old id. A member is then asked to add it again, as `main.ts` does,
 * until it has rejoined.
 *
 * This fault wipes one node at a time: every group must have removed the replicas of the previous one, and must keep a
 * majority. The checkers treat the wiped replicas as permanently down. `protocols/lost-disks/` wipes several at once.
 */
import { findRemovalNotice } from '../../../../../src/network/transport/removal-notice.ts';
import type { ClusterChange } from '../../../../../src/cluster/admin/change-types.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { Happened } from '../../counters.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';
import { labelsOf } from '../../zones.ts';

const askEveryMs = 1000;
const changeTimeoutMs = 5000;
/** The share of shrinking groups that lose a node. Random times rarely hit the few milliseconds that a shrink takes. */
const shrinkShare = 0.6;

export const wipedNodes: Fault = { background: true, create: (context) => new WipedNodes(context) };

class WipedNodes implements FaultHooks {
  readonly #context: FaultContext;
  /** Wiped nodes that have not rejoined yet. They keep asking after the faults have ended. */
  readonly #absent = new Set<SimNode>();
  #wiped = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    this.#context.repeat(this.#context.swarm.emptyEveryMs, () => this.#attempt());
  }

  counters(): Partial<Happened> {
    return { emptied: this.#wiped };
  }

  wipe(node: SimNode): void {
    this.#wipe(node, this.#context.random.magnitude(50, 5000));
  }

  absentNodes(): readonly NodeId[] {
    return [...this.#absent].map(({ nodeId }) => nodeId);
  }

  /**
   * Wipes a node that is to keep its replica. The others restart, so that none still believes it to be up: a controller
   * that has not noticed the loss yet is allowed to continue.
   */
  onShrinking(staying: readonly SimNode[]): void {
    const { world, swarm, random, nodes, disturbedWithin } = this.#context;
    const node = random.pick(staying);
    if (swarm.emptyEveryMs === 0 || !random.chance(shrinkShare) || !world.raftChecker.toleratesLossOf(node.nodeId))
      return;
    const others = nodes.filter((other) => other !== node && other.state() === 'up');
    for (const other of others) other.kill();
    world.scheduler.after(random.magnitude(50, 500), () => others.forEach((other) => other.start()));
    this.#wipe(node, random.between(3000, 6000));
    const { starts } = node;
    // Another fault can hide the live replicas from the controller, which then has none to prefer.
    const graceMs = 2 * world.config.transport.reconnectDelayMsMax;
    world.raftChecker.lossKnown(node.nodeId, () => node.starts === starts && !disturbedWithin(graceMs));
  }

  #attempt(): void {
    const { world, random, nodes } = this.#context;
    const node = random.pick(nodes);
    if (node.starts > 0 && world.raftChecker.toleratesLossOf(node.nodeId)) this.wipe(node);
  }

  #wipe(node: SimNode, downMs: number): void {
    node.wipe();
    this.#wiped += 1;
    this.#context.world.scheduler.after(downMs, () => node.start());
    if (this.#absent.has(node)) return;
    this.#absent.add(node);
    this.#askLater(node);
  }

  #askLater(node: SimNode): void {
    const { scheduler } = this.#context.world;
    scheduler.after(askEveryMs, () => {
      if (!node.disk.isUnformed()) return void this.#absent.delete(node);
      this.#ask(node);
      this.#askLater(node);
    });
  }

  #ask(node: SimNode): void {
    const { random, nodes } = this.#context;
    const [contact] = random.shuffle(nodes.filter((other) => other !== node && other.admin() !== undefined));
    if (contact !== undefined) askToRejoin(this.#context, { node, contact });
  }
}

type Cluster = Pick<FaultContext, 'world' | 'swarm'>;

export function additionOf({ world, swarm }: Cluster, { nodeId }: SimNode): ClusterChange {
  const { http, peer } = world.map.node(nodeId) ?? { http: `http://${nodeId}:1`, peer: `${nodeId}:1` };
  return { type: 'add_node', node: { nodeId, http, peer, labels: labelsOf(swarm, nodeId), weight: 1 } };
}

/** Sends one request to `contact`. If the node turns out to have been removed, an operator readmits it. */
export function askToRejoin(cluster: Cluster, { node, contact }: Record<'node' | 'contact', SimNode>): void {
  const { world } = cluster;
  const { nodeId } = node;
  const admin = contact.admin();
  if (admin === undefined) return;
  contact.run(() => {
    const options = { dryRun: false, deadlineAt: admin.nowMs() + changeTimeoutMs };
    contact.counted(admin.changeCluster(additionOf(cluster, node), options)).then(
      (outcome) => {
        const detail = 'detail' in outcome ? outcome.detail : '';
        world.trace.text(`again ${outcome.type}`);
        world.trace.note(() => `${nodeId} asks to rejoin: ${outcome.type} ${detail}`);
        if (findRemovalNotice(detail) === undefined) return;
        const readmission = admin.changeCluster({ type: 'readmit_node', nodeId }, options);
        contact.counted(readmission).catch((error: unknown) => world.violated(error));
      },
      (error: unknown) => world.violated(error),
    );
  });
}
