/**
 * Rehearses the upgrade to the next feature level, whose build differs from this one only in the level that it supports.
 * While the faults last, an operator upgrades one node after another, rolls some back, and finalizes, also too early and
 * just before a rollback.
 * `level-checker.ts` states what must hold meanwhile. Once the faults have ended and all nodes are upgraded, finalizing
 * must succeed, and every member must enable the new level.
 */
import { supportedLevel } from '../../../../../src/core/feature-levels.ts';
import type { Happened } from '../../counters.ts';
import type { FaultContext } from '../../faults/fault.ts';
import type { Random } from '../../random.ts';
import { settledWithinMs } from '../../recovery-bounds.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { expectToEnd } from '../waiting.ts';
import { LevelChecker } from './level-checker.ts';

const nextLevel = supportedLevel + 1;
const finalizeTimeoutMs = 3000;
const retryMs = 300;

export const upgrade: Protocol = {
  seedShare: 0.3,
  // A quarantined node stays a member in a run, and nothing is finalized while a member is unreachable.
  suits: ({ faults }) => !faults.includes('damage'),
  create: (simulation, random) => new Upgrade(simulation, random),
};

class Upgrade implements ProtocolHooks {
  readonly applied: LevelChecker['applied'];
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #faults: Pick<FaultContext, 'hold' | 'injectAt'>;
  readonly #checker: LevelChecker;
  /** The calls to finalize that were not refused, including those in flight. */
  #unrefused = 0;
  #isFinalized = false;
  #isOver = false;
  readonly #counts = { upgrades: 0, rollbacks: 0, refusedFinalizations: 0, finalizations: 0 };

  constructor(simulation: Simulation, random: Random) {
    const { world, swarm, nodes, injector } = simulation;
    this.#simulation = simulation;
    this.#random = random;
    this.#faults = injector.actingAs('kill');
    const members = nodes.slice(0, swarm.nodes);
    this.#checker = new LevelChecker(
      nodes,
      members.map(({ nodeId }) => nodeId),
    );
    this.#checker.onRaising = () => world.scheduler.after(random.magnitude(0.05, 10), () => this.#disturbRaise());
    this.applied = (partition, state, writes) => this.#checker.applied(partition, state, writes);
    // One old initial member is enough to keep the cluster at its level.
    const oldest = random.pick(members);
    for (const node of nodes) if (node !== oldest && random.chance(0.4)) node.supportedLevel = nextLevel;
  }

  start(): void {
    const { world, swarm, nodes } = this.#simulation;
    this.#operate().catch(world.violated);
    // An old node could not join or rejoin, and the checks after the faults wait for that.
    world.scheduler.after(swarm.seconds * 1000 - 1, () => {
      this.#isOver = true;
      for (const node of nodes) if (node.supportedLevel < nextLevel) this.#install(node, nextLevel);
    });
  }

  async check(): Promise<void> {
    const { scheduler } = this.#simulation.world;
    const finalize = async (): Promise<void> => {
      while (!(await this.#finalize())) await sleep(scheduler, retryMs);
    };
    await expectToEnd(this.#simulation, finalize(), settledWithinMs, 'finalizing does not succeed after the faults');
    const spread = async (): Promise<void> => {
      const isEnabled = (node: SimNode): boolean => node.activeLevel() === nextLevel;
      while (!this.#checker.members().every(isEnabled)) await sleep(scheduler, retryMs);
    };
    await expectToEnd(this.#simulation, spread(), settledWithinMs, 'not every member enables the finalized level');
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  /** The upgrade takes about half of the time of the faults. */
  async #operate(): Promise<void> {
    const { world, swarm, nodes } = this.#simulation;
    const random = this.#random;
    const stepMs = (swarm.seconds * 1000) / (4 * nodes.length);
    for (;;) {
      await sleep(world.scheduler, random.exponential(stepMs));
      const [old] = random.shuffle(nodes.filter((node) => node.supportedLevel < nextLevel));
      if (this.#isOver || (this.#isFinalized && old === undefined)) return;
      if (random.chance(0.1)) this.#rollBack(random.pick(nodes));
      else if (old !== undefined && random.chance(0.8)) this.#install(old, nextLevel);
      else this.#finalize().catch(world.violated);
    }
  }

  /** Every member was seen with the new build, and not all have promised its level yet. */
  #disturbRaise(): void {
    if (this.#isOver || this.#random.chance(0.2)) return;
    const members = this.#random.shuffle(this.#checker.members());
    const node = members.find(({ disk }) => disk.promisedLevel() < nextLevel) ?? this.#random.pick(members);
    if (this.#random.chance(0.7)) this.#rollBack(node);
    else this.#faults.injectAt(node);
  }

  #rollBack(node: SimNode): void {
    if (node.disk.promisedLevel() > supportedLevel) return this.#checker.refusesRollback(node, this.#unrefused > 0);
    if (node.supportedLevel > supportedLevel) this.#install(node, supportedLevel);
  }

  /** A node that is down starts with this build when its fault ends. */
  #install(node: SimNode, level: number): void {
    const isRunning = node.state() === 'up' || node.state() === 'starting';
    this.#simulation.world.trace.note(() => `${node.nodeId} gets a build of level ${level}`);
    this.#counts[level === nextLevel ? 'upgrades' : 'rollbacks'] += 1;
    node.kill();
    node.supportedLevel = level;
    if (isRunning) this.#faults.hold(this.#random.magnitude(20, 1000), () => node.start());
  }

  /** Asks an upgraded node, as the manual says. Resolves with whether the upgrade is finalized. */
  async #finalize(): Promise<boolean> {
    const { world, nodes } = this.#simulation;
    const upgraded = nodes.filter((node) => node.supportedLevel === nextLevel);
    if (upgraded.length === 0) return false;
    const node = pickReady(this.#random, upgraded);
    const run = async () => {
      const admin = node.admin();
      if (admin === undefined || node.supportedLevel < nextLevel) return undefined;
      this.#unrefused += 1;
      return admin.finalizeUpgrade(admin.nowMs() + finalizeTimeoutMs);
    };
    const outcome = await call({ ...world, random: this.#random }, { node, waitMs: 2 * finalizeTimeoutMs, run });
    world.trace.text(`finalize ${outcome?.type}`);
    world.trace.note(() => `finalize at ${node.nodeId}: ${JSON.stringify(outcome)}`);
    if (outcome?.type === 'refused' || outcome?.type === 'no_leader') this.#unrefused -= 1;
    if (outcome?.type === 'refused') this.#counts.refusedFinalizations += 1;
    if (outcome?.type !== 'finalized') return false;
    if (!this.#isOver && !this.#isFinalized) this.#counts.finalizations += 1;
    this.#isFinalized = true;
    return true;
  }
}
