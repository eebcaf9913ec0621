/**
 * An operator asks random nodes for the reports of `flotilla changes`, `du` and `top`, while named callers use a few
 * keys. Each report is compared with what the replicas applied and what the nodes counted: see the three checks.
 */
import { topLimits } from '../../../../../src/api/limits.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import type { Diagnosis } from '../../../../../src/server/service/diagnosis/diagnosis.ts';
import { readSizes, type SizeEntry } from '../../../../../src/server/service/diagnosis/folder-sizes.ts';
import type { RequestMemory } from '../../../../../src/server/service/memory-budget.ts';
import { isRefusal } from '../../../../../src/server/service/refusal.ts';
import type { WatchTarget } from '../../../../../src/server/service/watch/cursor.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { call, pickReady, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { callerKeys, Callers, keyPrefix, type CountedCall } from './callers.ts';
import { checkAuthors, checkChanges } from './changes-check.ts';
import { followHistories } from './key-histories.ts';
import { checkLoad } from './load-check.ts';
import { checkSizes } from './sizes-check.ts';

export const diagnosis: Protocol = {
  seedShare: 0.3,
  create: (simulation, random) => new DiagnosisClients(simulation, random),
};

const callEveryMs = 1000;
const reportEveryMs = 1500;
const ownKeys: WatchTarget = { type: 'prefix', bytes: Buffer.from(keyPrefix) };

class DiagnosisClients implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #callers: Callers;
  readonly #counts = { listedChanges: 0, sizeReports: 0, loadReports: 0 };
  #stopped = false;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    this.#callers = new Callers(simulation, random);
  }

  start(): void {
    const reports = [() => this.#changes(), () => this.#changes(), () => this.#sizes(), () => this.#load()];
    const { violated } = this.#simulation.world;
    this.#repeat(callEveryMs, () => this.#callers.sendOne()).catch(violated);
    this.#repeat(reportEveryMs, () => this.#random.pick(reports)()).catch(violated);
  }

  stop(): void {
    this.#stopped = true;
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  async #repeat(everyMs: number, act: () => Promise<void>): Promise<void> {
    for (;;) {
      await sleep(this.#simulation.world.scheduler, this.#random.exponential(everyMs));
      if (this.#stopped) return;
      await act();
    }
  }

  async #changes(): Promise<void> {
    const { world } = this.#simulation;
    const node = this.#pickNode();
    const target = this.#drawTarget();
    const request = { target, limit: this.#random.pick([1, 5, 50, 200]), untilMs: undefined, revision: undefined };
    const histories = followHistories(world.watches, target);
    const reportedBy = this.#reporters(node);
    const report = await this.#ask(node, (service, context, memory) => service.changes(request, context, memory));
    if (report === undefined || isRefusal(report)) return;
    world.trace.mix(report.changes.length, report.horizons.length);
    world.trace.note(() => `${node.nodeId} lists ${report.changes.length} changes, ${JSON.stringify(report.horizons)}`);
    checkChanges(world, report, histories());
    checkAuthors(report.changes, this.#callers.counted, reportedBy(report.missing));
    this.#counts.listedChanges += report.changes.length;
  }

  /** The keys of the other clients add expiries, leases and contended transactions. */
  #drawTarget(): WatchTarget {
    const random = this.#random;
    const { recentKeys } = this.#simulation.world.watches;
    const key = random.pick(random.chance(0.5) && recentKeys.length > 0 ? recentKeys : callerKeys);
    const bytes = Buffer.from(key, 'latin1');
    if (random.chance(0.4)) return { type: 'key', bytes };
    return { type: 'prefix', bytes: bytes.subarray(0, random.whole(1, bytes.length)) };
  }

  /** Follows the cursor through different nodes. Half of the reports have pages of a few keys. */
  async #sizes(): Promise<void> {
    const { world } = this.#simulation;
    const histories = followHistories(world.watches, ownKeys);
    const scanPageBytesMax = this.#random.chance(0.5) ? this.#random.whole(1, 40) : undefined;
    const entries: SizeEntry[] = [];
    let cursor: string | undefined;
    do {
      if (this.#stopped) return;
      const node = this.#pickNode();
      const request = { prefix: Buffer.from(keyPrefix), delimiter: Buffer.from('/'), limit: callerKeys.length, cursor };
      const page = await this.#ask(node, async (service, context, memory) => {
        const ports = node.servicePorts();
        if (scanPageBytesMax === undefined || ports === undefined) return service.sizes(request, context, memory);
        return readSizes({ ...ports, limits: { ...ports.limits, scanPageBytesMax } }, request, context, memory);
      });
      if (page?.type !== 'sizes') return;
      entries.push(...page.entries);
      cursor = page.cursor;
    } while (cursor !== undefined);
    world.trace.mix(entries.length);
    checkSizes(entries, histories());
    this.#counts.sizeReports += 1;
  }

  async #load(): Promise<void> {
    const { scheduler, trace } = this.#simulation.world;
    const random = this.#random;
    const { counted } = this.#callers;
    const node = this.#pickNode();
    const lastMs = Math.floor(random.magnitude(1000, topLimits.lastMsMax));
    const caller = random.chance(0.3) && counted.length > 0 ? random.pick(counted).caller.address : undefined;
    const request = {
      lastMs,
      caller,
      limit: topLimits.rowsMax,
      sort: 'calls',
      prefix: Buffer.from(keyPrefix),
    } as const;
    const sentAtMs = scheduler.now();
    const reportedBy = this.#reporters(node);
    const report = await this.#ask(node, (service, context) => service.top(request, context));
    if (report === undefined || isRefusal(report)) return;
    trace.mix(report.total.calls);
    const isReported = reportedBy(report.missing);
    checkLoad(report, counted, { lastMs, caller, sentAtMs, receivedAtMs: scheduler.now(), isReported });
    this.#counts.loadReports += 1;
  }

  /**
   * Call it when a request to `node` begins, and the returned function with the members that its report lacks. A node
   * asks the members in its own map, which may not yet list a node that has joined.
   */
  #reporters(node: SimNode): (missing: readonly NodeId[]) => (counted: CountedCall) => boolean {
    const earlier = new Set(this.#callers.counted);
    const isMember = (other: SimNode): boolean => {
      const standing = node.map()?.node(other.nodeId)?.standing;
      return standing !== undefined && standing !== 'removed';
    };
    const members = this.#simulation.nodes.filter(isMember);
    return (missing) => (counted) =>
      earlier.has(counted) &&
      counted.start === counted.node.starts &&
      members.includes(counted.node) &&
      isMember(counted.node) &&
      !missing.includes(counted.node.nodeId);
  }

  #pickNode(): SimNode {
    return pickReady(this.#random, this.#simulation.nodes);
  }

  /** Undefined without a response. */
  #ask<Result>(
    node: SimNode,
    ask: (service: Diagnosis, context: RequestContext, memory: RequestMemory) => Promise<Result>,
  ): Promise<Result | undefined> {
    const { world, swarm } = this.#simulation;
    const run = async (_: unknown, memory: RequestMemory): Promise<Result | undefined> => {
      const service = node.services()?.diagnosis;
      return service && ask(service, clientContext(swarm.requestTimeoutMs), memory);
    };
    return call({ ...world, random: this.#random }, { node, waitMs: 2 * swarm.requestTimeoutMs, run });
  }
}
