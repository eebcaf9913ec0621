/**
 * One event in a settled cluster with small and unequal disks, without faults or clients. Every disk starts above its
 * reserve, so whatever goes wrong is the fault of a copy.
 *
 * - A copy leaves the reserve and half of the margin: the controller must keep all of it, but only estimates sizes. The
 *   wiped node needs only the reserve. `../checkers/reserve-checker.ts` checks each batch.
 * - In some rounds, one disk shrinks while it receives a copy. For that disk, only the rule for chunks applies.
 * - The moves stop. The rules of `../checkers/blocked-moves.ts` then hold, and every partition accepts a small write.
 *   This is checked again after an operator has enlarged some disks, or asked for a rebalance.
 * - Once all disks are large, every group gets its replicas without any further request.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { findWrongWait, shortGroups, takersOf } from '../checkers/blocked-moves.ts';
import type { ReserveChecker } from '../checkers/reserve-checker.ts';
import { keyIn } from '../liveness/service-probe.ts';
import { expectToEnd, newestMap, settle } from '../liveness/trouble.ts';
import { settledWithinMs, slowestTransferMs } from '../recovery-bounds.ts';
import type { EventKind, SpacePlan } from '../swarm-parameters.ts';
import { Violation } from '../violation.ts';
import { call, putBytes } from '../workload/client.ts';
import type { SimNode } from '../world/sim-node.ts';
import { request, type Setting, type SpaceEvent } from './events.ts';
import { drawSpareBytes } from './plan.ts';

const pollMs = 1000;
const timeoutMs = 5000;
/** The moves count as stopped after this time without one. It covers the time until a node counts as lost. */
const quietMs = 12_000;
/** Some rounds watch for longer than a stalled move keeps its destination. */
const longQuietMs = 70_000;
/** The time without a move after which the rules must hold. */
const patienceMs = 25_000;
/** The same if a move has stalled: it is listed after 30 s, and takes a detour after 60 s. */
const stalledPatienceMs = 150_000;
/** The controller may go by a measurement for this long. */
const measuredWithinMs = 6000;
/** A copy counts as running for this long after one of its batches. */
const copyingMs = 100;

export interface RoundOptions extends Setting {
  readonly plan: SpacePlan;
  readonly checker: ReserveChecker;
  readonly kind: EventKind;
  readonly event: SpaceEvent;
  /** When a move was last recorded or redirected. */
  readonly movedAt: () => number;
}

export class CalmRound {
  readonly counts = { blockedChanges: 0, shrunkDisks: 0 };
  readonly #options: RoundOptions;
  #mayShrink: boolean;
  #shrunk: SimNode | undefined;
  readonly #copiedAt = new Map<SimNode, number>();
  /** When a copy last advanced, or the operator acted. */
  #activeAt = 0;

  constructor(options: RoundOptions) {
    this.#options = options;
    // The loads of a split are log entries, which no follower can refuse.
    this.#mayShrink = options.kind !== 'split' && options.random.chance(options.plan.shrinkChance);
  }

  async run(): Promise<void> {
    const { simulation, random, plan, checker, event } = this.#options;
    const { world, swarm, nodes, run } = simulation;
    for (const { disk } of nodes) {
      disk.setCapacity(disk.usage.storedBytes() + plan.reserveBytes + drawSpareBytes(random, swarm));
    }
    await run(measuredWithinMs);
    world.trace.note(() => `small disks ${event.situation}: ${this.#describeDisks()}`);
    checker.setRound({
      situation: event.situation,
      largeBytes: plan.valueBytes,
      floorBytes: (nodeId, partition) => this.#floorBytes(nodeId, partition),
      onCopied: (node) => this.#copied(node),
      onMeasuring: (node) => this.#maybeShrink(node),
    });
    await event.begin();
    await this.#checkStop();
    if (random.chance(0.4)) {
      checker.resetCounts();
      await this.#helpALittle();
      await this.#checkStop();
    }
    checker.setRound();
    for (const { disk } of nodes) disk.setCapacity();
    const failure = `the moves do not resume with more space ${event.situation}`;
    await expectToEnd(simulation, this.#movesMs(), failure, async () => {
      const [short] = shortGroups({ simulation, map: this.#map() });
      return short && `partition ${short.id} lacks a replica`;
    });
    event.end?.();
  }

  #floorBytes(nodeId: NodeId, partition: PartitionId): number {
    const { plan, map, event } = this.#options;
    if (nodeId === this.#shrunk?.nodeId) return 0;
    if (nodeId === event.wiped?.node.nodeId) return plan.reserveBytes;
    // A replica that lags may need a snapshot, which is not a move.
    if (map.partition(partition)?.replicas.some((replica) => replica.nodeId === nodeId) === true) return 0;
    return plan.reserveBytes + Math.floor(plan.marginBytes / 2);
  }

  #copied(node: SimNode): void {
    this.#touch();
    this.#copiedAt.set(node, this.#activeAt);
  }

  /** Between two measurements, a fast copy could use the reserve before the node can know. */
  #maybeShrink(node: SimNode): void {
    const { simulation, plan, random, event } = this.#options;
    if (event.wiped?.fits === true && event.wiped.node === node) return;
    const isCopying = simulation.world.scheduler.now() - (this.#copiedAt.get(node) ?? -Infinity) < copyingMs;
    if (!this.#mayShrink || !isCopying) return;
    this.#mayShrink = false;
    this.#shrunk = node;
    this.counts.shrunkDisks += 1;
    const { usage } = node.disk;
    const capacityBytes = usage.storedBytes() + plan.reserveBytes + plan.marginBytes * random.between(0.5, 1);
    node.disk.setCapacity(Math.min(usage.capacityBytes, capacityBytes));
  }

  async #helpALittle(): Promise<void> {
    const { simulation, random } = this.#options;
    if (random.chance(0.4)) return request({ ...this.#options, map: this.#map() }, { type: 'rebalance' });
    for (const { disk } of simulation.nodes) {
      if (random.chance(0.5)) disk.setCapacity(disk.usage.capacityBytes + drawSpareBytes(random, simulation.swarm));
    }
  }

  async #checkStop(): Promise<void> {
    const { simulation, random, event } = this.#options;
    const { world, hasFailed, run } = simulation;
    const watchedMs = random.chance(0.1) ? longQuietMs : quietMs;
    const endsAt = world.scheduler.now() + this.#movesMs() + stalledPatienceMs;
    this.#touch();
    while (!hasFailed()) {
      await run(pollMs);
      const idleMs = world.scheduler.now() - Math.max(this.#activeAt, this.#options.movedAt());
      if (idleMs < watchedMs) {
        if (world.scheduler.now() > endsAt) throw this.#violation(`the moves do not stop ${event.situation}`);
        continue;
      }
      const wrong = await this.#findWrong();
      if (wrong === undefined) return;
      if (idleMs > (this.#shrunk === undefined ? patienceMs : stalledPatienceMs)) {
        throw this.#violation(`${event.situation}, ${wrong}`);
      }
    }
  }

  async #findWrong(): Promise<string | undefined> {
    const { simulation, random, kind, event } = this.#options;
    const client = { ...simulation.world, random };
    const [absent] = simulation.injector.absentNodes();
    if (absent !== undefined) return `${absent} has not rejoined`;
    const node = random.pick(takersOf({ simulation, map: this.#map() }));
    const list = async () => node.admin()?.operations((node.admin()?.nowMs() ?? 0) + timeoutMs);
    const operations = await settle(simulation, call(client, { node, waitMs: 2 * timeoutMs, run: list }));
    if (operations?.type !== 'operations') return 'the controller does not list its operations';
    const fitting = event.wiped?.fits === true ? event.wiped.node.nodeId : undefined;
    const wrong = findWrongWait({ simulation, map: this.#map(), operations, hasGrown: kind === 'join', fitting });
    if (wrong !== undefined) return wrong;
    for (const { id } of simulation.world.map.partitions) {
      const isWritten = await settle(simulation, putBytes(client, node, keyIn(simulation, id, '~probe'), 10));
      if (isWritten !== true) return `partition ${id} accepts no small write`;
    }
    if (operations.waiting?.some(({ cause }) => cause === 'disk_space') === true) this.counts.blockedChanges = 1;
    return undefined;
  }

  /** Each node may get a copy of all data, and some twice. */
  #movesMs(): number {
    const { simulation } = this.#options;
    return settledWithinMs + 2 * simulation.nodes.length * slowestTransferMs(simulation);
  }

  #touch(): void {
    this.#activeAt = this.#options.simulation.world.scheduler.now();
  }

  #map(): PartitionMap {
    const map = newestMap(this.#options.simulation);
    assert(map !== undefined, 'a calm cluster has a node that is up');
    return map;
  }

  #describeDisks(): string {
    const { simulation, plan } = this.#options;
    const free = simulation.nodes.map(({ nodeId, disk }) => `${nodeId} ${disk.usage.freeBytes()}`).join(', ');
    return `free bytes: ${free}; reserve ${plan.reserveBytes}, margin ${plan.marginBytes}`;
  }

  #violation(message: string): Violation {
    return new Violation('disk space', `${message} (${this.#describeDisks()})`);
  }
}
