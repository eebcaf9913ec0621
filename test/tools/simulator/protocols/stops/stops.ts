/**
 * Each node has a supervisor that restarts it once the guard allows that, as `prepare-stop n1 && systemctl restart`
 * does. Several supervisors begin at once, and repeat their requests until their nodes may stop.
 * `stop-checker.ts` states the guarantee.
 */
import type { StopOutcome } from '../../../../../src/cluster/admin/stop-guard.ts';
import type { Happened } from '../../counters.ts';
import type { FaultContext } from '../../faults/fault.ts';
import type { Random } from '../../random.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { StopChecker, type Outset } from './stop-checker.ts';

const roundEveryMs = 8000;
/** As in the command. */
const retryMs = 1000;
/** A supervisor then waits for the next round, so that the cluster is not restarting all the time. */
const requestsPerRoundMax = 4;
/** The share of the supervisors that ask another node than their own. */
const relayedShare = 0.2;
const waitMs = 10_000;

export const stops: Protocol = { seedShare: 0.25, create: (simulation, random) => new Supervisors(simulation, random) };

class Supervisors implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #faults: Pick<FaultContext, 'hold' | 'isHealed'>;
  readonly #checker: StopChecker;
  readonly #busy = new Set<SimNode>();
  /**
   * Concurrent requests share one check. So after a request that the node may still be working on, a permission may
   * rest on anything that the node has learned since that request, until it restarts.
   */
  readonly #unanswered = new Map<SimNode, { readonly outset: Outset; readonly starts: number }>();
  readonly #counts = { allowedStops: 0, delayedStops: 0 };

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    this.#faults = simulation.injector.actingAs('shutdown');
    this.#checker = new StopChecker(simulation.world, simulation.nodes);
  }

  start(): void {
    this.#runRounds().catch(this.#simulation.world.violated);
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  async #runRounds(): Promise<void> {
    const { world, nodes } = this.#simulation;
    const random = this.#random;
    await sleep(world.scheduler, random.between(0, roundEveryMs / 2));
    while (!this.#faults.isHealed()) {
      const idle = random.shuffle(nodes.filter((node) => node.state() === 'up' && !this.#busy.has(node)));
      const spreadMs = random.magnitude(0.1, 100);
      for (const node of idle.slice(0, random.whole(2, nodes.length))) {
        this.#busy.add(node);
        this.#supervise(node, random.between(0, spreadMs)).then(() => this.#busy.delete(node), world.violated);
      }
      await sleep(world.scheduler, random.exponential(roundEveryMs));
    }
  }

  async #supervise(node: SimNode, delayMs: number): Promise<void> {
    const { world, nodes } = this.#simulation;
    const random = this.#random;
    const isRelayed = random.chance(relayedShare);
    await sleep(world.scheduler, delayMs);
    for (let requests = 0; requests < requestsPerRoundMax && !this.#faults.isHealed(); requests += 1) {
      const { starts } = node;
      const outcome = await this.#ask(node, isRelayed ? pickReady(random, nodes) : node);
      if (outcome?.type === 'done') return this.#restart(node, starts);
      await sleep(world.scheduler, retryMs * random.between(0.5, 1.5));
    }
  }

  async #ask(node: SimNode, contact: SimNode): Promise<StopOutcome | undefined> {
    const { world } = this.#simulation;
    const earlier = this.#unanswered.get(node);
    const isShared = earlier?.starts === node.starts;
    const request = isShared ? earlier : { outset: this.#checker.outset(), starts: node.starts };
    this.#unanswered.set(node, request);
    const run = async (): Promise<StopOutcome | undefined> => {
      const { starts } = contact;
      const outcome = await contact.admin()?.prepareStop(node.nodeId);
      // A promise outlives a simulated process.
      if (contact.starts !== starts || contact.state() !== 'up') return undefined;
      if (outcome?.type === 'done') this.#checker.allowed(node, request.outset);
      // Another node cannot tell a node that is cut off from one that is down, which holds no other back.
      if (outcome?.type === 'done' && contact === node) this.#checker.reserved(node);
      return outcome;
    };
    const outcome = await call({ ...world, random: this.#random }, { node: contact, waitMs, run });
    if (outcome !== undefined && contact === node && !isShared) this.#unanswered.delete(node);
    if (outcome?.type === 'waiting') this.#counts.delayedStops += 1;
    world.trace.text(`stop ${outcome?.type}`);
    world.trace.note(() => `${contact.nodeId} on the stop of ${node.nodeId}: ${JSON.stringify(outcome)}`);
    return outcome;
  }

  /** The process is killed if it has not stopped by the time of its restart. */
  async #restart(node: SimNode, starts: number): Promise<void> {
    this.#counts.allowedStops += 1;
    await sleep(this.#simulation.world.scheduler, this.#random.magnitude(1, 2000));
    if (node.starts !== starts || node.state() !== 'up' || this.#faults.isHealed()) return;
    node.run(() => node.shutDown());
    this.#faults.hold(this.#random.magnitude(200, 3000), () => {
      node.kill();
      node.start();
    });
  }
}
