/**
 * At the end of a run, the cluster grows and may drain some of its initial members. Several nodes then lose their disks
 * at once, often all initial members, and restart with their old configurations. No operator helps them.
 *
 * - No node forms another cluster, because a member with data runs and can reach an initial member.
 * - If every group has kept a majority, the wiped members rejoin, and no acknowledged write is lost. They ask only the
 *   members whose addresses they know.
 * - Otherwise every wiped member waits to rejoin, and knows the address of a survivor for the time after a recovery.
 */
import { defaults } from '../../../../../src/config/config.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { NodeParts } from '../../../../../src/server/node/parts.ts';
import type { Happened } from '../../counters.ts';
import { askToRejoin } from '../../faults/disk/wiped-nodes.ts';
import { checkClusterSettles, checkLinearizability, readEveryKey } from '../../final-checks.ts';
import type { Random } from '../../random.ts';
import { settledWithinMs, slowestTransferMs } from '../../recovery-bounds.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { runWhile } from '../waiting.ts';
import { membersNow, reshape } from './reshape.ts';

/** As in `cli/cluster/join.ts`. */
const askEveryMs = 1000;
/** Covers the wait before a bootstrap, a restart, and announcements that are lost or late. */
const waitingWithinMs = 60_000;
/** A cluster that could still form would do so in this time. */
const watchedMs = 5000;

export const lostDisks: Protocol = {
  seedShare: 0.6,
  suits: ({ clusterChangeEveryMs, reserve }) => clusterChangeEveryMs > 0 && reserve > 0,
  // Only in these seeds do nodes listen for an existing cluster before they bootstrap.
  configure: (config) => ({
    ...config,
    limits: { ...config.limits, bootstrapWaitMs: defaults.limits.bootstrapWaitMs },
  }),
  create: (simulation, random) => new LostDisks(simulation, random),
};

class LostDisks implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #counts = { wipedTogether: 0, lostMajorities: 0 };
  /** Set once the disks are lost. */
  #clusterId: string | undefined;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    for (const node of simulation.nodes) node.startHooks.push({ parts: (parts) => this.#observe(node, parts) });
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  async epilogue(): Promise<void> {
    const simulation = this.#simulation;
    await reshape(simulation, this.#random);
    const members = membersNow(simulation);
    const wiped = this.#choose(members);
    const survivors = members.filter((node) => !wiped.includes(node));
    const absent = members.filter((node) => wiped.includes(node));
    // Members do not dial a removed node, so a cluster that has no initial member left cannot be found.
    if (simulation.hasFailed() || survivors.length === 0 || absent.length === 0) return;
    const keepsMajority = this.#toleratesLossOf(wiped);
    this.#clusterId = survivors[0]?.admin()?.clusterId();
    this.#counts.wipedTogether += wiped.length;
    this.#counts.lostMajorities += keepsMajority ? 0 : 1;
    this.#wipe(wiped, survivors);
    await (keepsMajority ? this.#expectRejoin(absent) : this.#expectWaiting(absent, survivors));
  }

  #observe({ nodeId }: SimNode, { startTransport, advertised }: NodeParts): Partial<NodeParts> {
    return {
      advertised: advertised ?? { http: `http://${nodeId}:1`, peer: `${nodeId}:1` },
      startTransport: async (binding) => {
        const transport = await startTransport(binding);
        const setClusterId = transport.setClusterId.bind(transport);
        return Object.assign(transport, {
          setClusterId: (clusterId: string) => {
            if (clusterId === (this.#clusterId ?? clusterId)) return setClusterId(clusterId);
            throw new Violation('one cluster', `${nodeId} forms a new cluster, although members with data run`);
          },
        });
      },
    };
  }

  /** Either all initial members, or as many members as the groups can spare, initial ones first. */
  #choose(members: readonly SimNode[]): readonly SimNode[] {
    const { nodes, swarm } = this.#simulation;
    const initial = nodes.slice(0, swarm.nodes);
    if (this.#random.chance(0.6)) return initial;
    const wiped: SimNode[] = [];
    for (const node of [...this.#random.shuffle(initial), ...this.#random.shuffle(nodes.slice(swarm.nodes))]) {
      if (members.includes(node) && this.#toleratesLossOf([...wiped, node])) wiped.push(node);
    }
    return wiped;
  }

  #toleratesLossOf(wiped: readonly SimNode[]): boolean {
    const { map, raftChecker } = this.#simulation.world;
    const isLost = (nodeId: NodeId | undefined): boolean => wiped.some((node) => node.nodeId === nodeId);
    return [map.metadata, ...map.partitions]
      .flatMap(({ id }) => raftChecker.configurations(id))
      .every((configuration) => configuration.isQuorum((voter) => !voter.gone && !isLost(voter.nodeId)));
  }

  /** The nodes return together or one after another. The survivors may restart just before, as after a power cut. */
  #wipe(wiped: readonly SimNode[], survivors: readonly SimNode[]): void {
    const { scheduler } = this.#simulation.world;
    const random = this.#random;
    const [downMs, spreadMs] = [random.magnitude(200, 10_000), random.magnitude(1, 10_000)];
    for (const node of wiped) {
      node.wipe();
      scheduler.after(downMs + random.between(0, spreadMs), () => node.start());
    }
    if (!random.chance(0.3)) return;
    for (const node of survivors) {
      node.kill();
      scheduler.after(random.between(0, downMs), () => node.start());
    }
  }

  async #expectRejoin(absent: readonly SimNode[]): Promise<void> {
    const simulation = this.#simulation;
    const { world, nodes, hasFailed, run } = simulation;
    const endsAt = world.scheduler.now() + settledWithinMs + 4 * slowestTransferMs(simulation);
    const waiting = (): SimNode[] => absent.filter((node) => !node.isMember());
    while (waiting().length > 0 && !hasFailed()) {
      for (const node of waiting()) {
        if (world.scheduler.now() > endsAt) throw new Violation('liveness', `${node.nodeId} does not rejoin by itself`);
        const [contact] = this.#random.shuffle(nodes.filter((other) => knows(node, other) && other.isMember()));
        if (contact !== undefined) askToRejoin(simulation, { node, contact });
      }
      await run(askEveryMs);
    }
    await checkClusterSettles(simulation);
    await readEveryKey(simulation);
    if (!hasFailed()) checkLinearizability(simulation);
  }

  async #expectWaiting(absent: readonly SimNode[], survivors: readonly SimNode[]): Promise<void> {
    const { world, run } = this.#simulation;
    const endsAt = world.scheduler.now() + waitingWithinMs;
    await runWhile(this.#simulation, () => {
      const lost = absent.find((node) => !survivors.some((survivor) => knows(node, survivor)));
      if (lost === undefined || world.scheduler.now() <= endsAt) return lost !== undefined;
      throw new Violation('liveness', `${lost.nodeId} has not learned the address of any member with data`);
    });
    await run(watchedMs);
  }
}

/** A host name is a node's id. */
function knows(node: SimNode, other: SimNode): boolean {
  return node.joinAddresses().some((address) => new URL(address).hostname === other.nodeId);
}
