/**
 * When a node must act on an acknowledged change of the policy, or else refuse to decide:
 * - after `auth.policyMaxAgeMs`, unless `auth.allowStalePolicy` is set,
 * - if it has started since,
 * - after 5 s in which it has reached the leader of the metadata group.
 */
import { memberNodes } from '../../../../../src/cluster/map/partition-map.ts';
import { metadataPartition } from '../../../../../src/cluster/map/records.ts';
import type { AuthConfig } from '../../../../../src/config/config.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { NodeTransport } from '../../../../../src/server/node/parts.ts';
import type { Simulation } from '../../simulation-parts.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { SentChange } from './credentials.ts';

interface NodeContact {
  readonly startedAt: number;
  readonly transport: NodeTransport;
  /** The leadership that the node has reached without a break, and since when. */
  reached?: { readonly term: number; readonly sinceMs: number; readonly untilMs: number } | undefined;
}

const connectedWithinMs = 5000;
/** On a worse network, every confirmation of those 5 s may be lost or late, so the leader does not count as reached. */
const mishapChanceMax = 0.005;

export class PolicyDeadlines {
  readonly #simulation: Simulation;
  readonly #maxAgeMs: number;
  readonly #contacts = new Map<NodeId, NodeContact>();

  constructor(simulation: Simulation, config: AuthConfig) {
    this.#simulation = simulation;
    this.#maxAgeMs = config.allowStalePolicy ? Infinity : config.policyMaxAgeMs;
    for (const { nodeId, startHooks } of simulation.nodes) {
      startHooks.push({
        parts: ({ startTransport }) => ({
          startTransport: async (binding) => {
            const startedAt = simulation.world.scheduler.now();
            const transport = await startTransport(binding);
            this.#contacts.set(nodeId, { startedAt, transport });
            return transport;
          },
        }),
      });
    }
  }

  /** Why the node must know of the change by now. Undefined if it need not. */
  whyKnown(node: SimNode, { name, acknowledgedAt }: SentChange): string | undefined {
    const contact = this.#contacts.get(node.nodeId);
    const agoMs = this.#simulation.world.scheduler.now() - acknowledgedAt;
    if (contact === undefined || agoMs < 0) return undefined;
    const { startedAt, reached } = contact;
    let reason: string;
    if (agoMs * node.clock.rate > this.#maxAgeMs)
      reason = `a policy may be ${this.#maxAgeMs} ms old by the node's clock`;
    else if (startedAt > acknowledgedAt) reason = 'the node has started since';
    else if (reached && reached.untilMs - Math.max(reached.sinceMs, acknowledgedAt) > connectedWithinMs) {
      reason = 'the node reaches the metadata leader';
    } else return undefined;
    return `its ${name} was acknowledged ${Math.round(agoMs)} ms ago, and ${reason}`;
  }

  /** Notes which nodes reach the leader. Call it every `everyMs`. */
  sample(everyMs: number): void {
    const { world, swarm, nodes, injector } = this.#simulation;
    const { lossChance, stragglerChance } = world.network.quality;
    const isCalm =
      lossChance + stragglerChance < mishapChanceMax && swarm.plan === undefined && !injector.disturbedWithin(everyMs);
    const [leader, rival] = isCalm ? nodes.filter((node) => node.replica(metadataPartition)?.leads === true) : [];
    const term = rival === undefined ? leader?.replica(metadataPartition)?.status().term : undefined;
    const untilMs = world.scheduler.now();
    for (const node of nodes) {
      const contact = this.#contacts.get(node.nodeId);
      if (contact === undefined) continue;
      if (leader === undefined || term === undefined || !reaches(node, contact, leader)) contact.reached = undefined;
      else if (contact.reached?.term === term) contact.reached = { ...contact.reached, untilMs };
      else contact.reached = { term, sinceMs: untilMs, untilMs };
    }
  }
}

function reaches(node: SimNode, { transport }: NodeContact, leader: SimNode): boolean {
  if (node.state() !== 'up' || node.isPaused() || leader.isPaused()) return false;
  if (node.identity()?.identity().formation.phase !== 'formed') return false;
  const map = leader.map();
  const isMember = map !== undefined && memberNodes(map).some(({ nodeId }) => nodeId === node.nodeId);
  return isMember && (node === leader || transport.connected(leader.nodeId));
}
