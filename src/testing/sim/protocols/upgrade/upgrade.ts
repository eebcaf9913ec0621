/**
 * The cluster forms at a lower feature level. While the faults last, an operator upgrades one node after another, rolls
 * some back, and finalizes, also too early and just before a rollback. A client keeps asking for the newer features.
 * `level-checker.ts` states what must hold meanwhile. Once the faults have ended and all nodes are upgraded, finalizing
 * must succeed, and every member must enable the new level.
 */
import { baseLevel, featureLevels, supportedLevel } from '../../../../base/feature-levels.ts';
import type { Simulation } from '../../build-world.ts';
import type { FaultContext } from '../../faults/fault.ts';
import type { Random } from '../../random.ts';
import { settledWithinMs } from '../../recovery-bounds.ts';
import type { Happened } from '../../report.ts';
import type { Swarm } from '../../swarm.ts';
import { Violation } from '../../violation.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol, ProtocolHooks } from '../protocol.ts';
import { expectToEnd } from '../waiting.ts';
import { drawFeatureRequest, requestTimeoutMs } from './feature-requests.ts';
import { LevelChecker } from './level-checker.ts';

const finalizeTimeoutMs = 3000;
const requestEveryMs = 500;
const retryMs = 300;

export const upgrade: Protocol = {
  share: 0.3,
  // A quarantined node stays a member in a run, and nothing is finalized while a member is unreachable.
  suits: ({ cannotAbandon, faults }) => !cannotAbandon && !faults.includes('damage'),
  create: (simulation, random) => new Upgrade(simulation, random),
};

class Upgrade implements ProtocolHooks {
  readonly appended: LevelChecker['appended'];
  readonly applied: LevelChecker['applied'];
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #faults: Pick<FaultContext, 'hold' | 'injectAt'>;
  readonly #checker: LevelChecker;
  /** The level of the older build. */
  readonly #oldLevel: number;
  /** The calls to finalize that were not refused, including those in flight. */
  #unrefused = 0;
  #isFinalized = false;
  #isOver = false;
  readonly #counts = { upgrades: 0, rollbacks: 0, refusedFinalizations: 0, finalizations: 0, refusedFeatures: 0 };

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
    this.appended = (nodeId, write) => this.#checker.appended(nodeId, write);
    this.applied = (partition, state, writes) => this.#checker.applied(partition, state, writes);
    const lowest = lowestLevel(swarm);
    this.#oldLevel = random.chance(0.7) ? lowest : random.whole(lowest, supportedLevel - 1);
    // One old initial member is enough to keep the cluster at its level.
    const oldest = random.pick(members);
    for (const node of nodes) if (node === oldest || random.chance(0.6)) node.supportedLevel = this.#oldLevel;
  }

  start(): void {
    const { world, swarm, nodes } = this.#simulation;
    this.#operate().catch(world.violated);
    this.#requestFeatures().catch(world.violated);
    // An old node could not join or rejoin, and the checks after the faults wait for that.
    world.scheduler.after(swarm.seconds * 1000 - 1, () => {
      this.#isOver = true;
      for (const node of nodes) if (node.supportedLevel < supportedLevel) this.#install(node, supportedLevel);
    });
  }

  async check(): Promise<void> {
    const { scheduler } = this.#simulation.world;
    const finalize = async (): Promise<void> => {
      while (!(await this.#finalize())) await sleep(scheduler, retryMs);
    };
    await expectToEnd(this.#simulation, finalize(), settledWithinMs, 'finalizing does not succeed after the faults');
    const spread = async (): Promise<void> => {
      const isEnabled = (node: SimNode): boolean => node.activeLevel() === supportedLevel;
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
      const [old] = random.shuffle(nodes.filter((node) => node.supportedLevel < supportedLevel));
      if (this.#isOver || (this.#isFinalized && old === undefined)) return;
      if (random.chance(0.1)) this.#rollBack(random.pick(nodes));
      else if (old !== undefined && random.chance(0.8)) this.#install(old, supportedLevel);
      else this.#finalize().catch(world.violated);
    }
  }

  /** Every member was seen with the new build, and not all have promised its level yet. */
  #disturbRaise(): void {
    if (this.#isOver || this.#random.chance(0.2)) return;
    const members = this.#random.shuffle(this.#checker.members());
    const node = members.find(({ disk }) => disk.promisedLevel() < supportedLevel) ?? this.#random.pick(members);
    if (this.#random.chance(0.7)) this.#rollBack(node);
    else this.#faults.injectAt(node);
  }

  #rollBack(node: SimNode): void {
    if (node.disk.promisedLevel() > this.#oldLevel) return this.#checker.refusesRollback(node, this.#unrefused > 0);
    if (node.supportedLevel > this.#oldLevel) this.#install(node, this.#oldLevel);
  }

  /** A node that is down starts with this build when its fault ends. */
  #install(node: SimNode, level: number): void {
    const isRunning = node.state() === 'up' || node.state() === 'starting';
    this.#simulation.world.trace.note(() => `${node.nodeId} gets a build of level ${level}`);
    this.#counts[level === supportedLevel ? 'upgrades' : 'rollbacks'] += 1;
    node.kill();
    node.supportedLevel = level;
    if (isRunning) this.#faults.hold(this.#random.magnitude(20, 1000), () => node.start());
  }

  /** Asks an upgraded node, as the manual says. Resolves with whether the upgrade is finalized. */
  async #finalize(): Promise<boolean> {
    const { world, nodes } = this.#simulation;
    const upgraded = nodes.filter((node) => node.supportedLevel === supportedLevel);
    if (upgraded.length === 0) return false;
    const node = pickReady(this.#random, upgraded);
    const run = async () => {
      const admin = node.admin();
      if (admin === undefined || node.supportedLevel < supportedLevel) return undefined;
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

  async #requestFeatures(): Promise<void> {
    const { world, nodes } = this.#simulation;
    const random = this.#random;
    while (!this.#isOver) {
      await sleep(world.scheduler, random.exponential(requestEveryMs));
      const node = pickReady(random, nodes);
      const { feature, run } = drawFeatureRequest(random, this.#oldLevel);
      const level = node.activeLevel() ?? baseLevel;
      const { starts } = node;
      const isRefused = await call({ ...world, random }, { node, waitMs: 2 * requestTimeoutMs, run });
      if (isRefused !== true) continue;
      this.#counts.refusedFeatures += 1;
      if (level < featureLevels[feature] || node.starts !== starts) continue;
      throw new Violation('feature levels', `${node.nodeId} refuses the feature ${feature} at level ${level}`);
    }
  }
}

/** The lowest level that has the features on which the seed's other clients and faults rely. */
function lowestLevel(swarm: Swarm): number {
  if (swarm.splits) return featureLevels.splits;
  if (swarm.transactional) return featureLevels.incrementKeepLease;
  if (swarm.leased) return featureLevels.keepLease;
  if (swarm.protocols.includes('tokens')) return featureLevels.tokenRotation;
  const hasOtherClients =
    swarm.expiringSessions ||
    swarm.load !== undefined ||
    swarm.protocols.some((name) => name !== 'upgrade' && name !== 'stops');
  return hasOtherClients ? featureLevels.sessions : baseLevel;
}
