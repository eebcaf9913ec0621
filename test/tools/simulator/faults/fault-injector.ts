/** Injects the faults that the seed selected, often several at once, and in the end heals them all. */
import type { SplitRecord } from '../../../../src/cluster/map/split-records.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { SplitMoment } from '../checkers/split-checker.ts';
import { sumCounters, type Happened } from '../counters.ts';
import { Random } from '../random.ts';
import type { Swarm } from '../swarm.ts';
import type { DiskFaults } from '../world/disk.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { Interference, Step } from '../world/steps.ts';
import type { FaultContext, FaultHooks } from './fault.ts';
import { faultNames, faults, type FaultKind } from './faults.ts';

export type FaultInjectorOptions = Pick<FaultContext, 'world' | 'nodes' | 'onCutOff'> & { readonly swarm: Swarm };

interface ActiveFault {
  readonly kind: FaultKind;
  readonly end: () => void;
}

const durationMsMin = 50;
const durationMsMax = 8000;

export class FaultInjector {
  /** How often each kind occurred. */
  readonly counts = new Map<FaultKind, number>();
  /** Kinds that overlapped, as `one + other` in alphabetical order. */
  readonly pairs = new Set<string>();
  readonly #options: FaultInjectorOptions;
  readonly #random: Random;
  readonly #hooks: ReadonlyMap<FaultKind, FaultHooks>;
  readonly #active = new Set<ActiveFault>();
  readonly #diskChanges = new Map<NodeId, () => Partial<DiskFaults>>();
  #started = false;
  #resting = false;
  #healed = false;
  #endsAt = 0;
  #lastDisturbedAt = 0;

  constructor(options: FaultInjectorOptions) {
    this.#options = options;
    this.#random = new Random(options.world.seed, 'faults');
    this.#hooks = new Map(faultNames.map((kind) => [kind, faults[kind].create(this.#contextFor(kind))]));
  }

  /** Call `heal` after `durationMs`. A second call sets a new end, and ends a rest. */
  start(durationMs: number): void {
    const { world, swarm } = this.#options;
    this.#endsAt = world.scheduler.now() + durationMs;
    this.#resting = false;
    if (this.#started) return;
    this.#started = true;
    for (const hooks of this.#hooks.values()) hooks.start?.();
    this.#repeat(this.#random, swarm.faultEveryMs, () => this.#inject());
  }

  /** Schedules no further fault until the next `start`. The active ones end in their own time. */
  rest(): void {
    this.#resting = true;
  }

  /** Lets a protocol disturb the cluster as a fault of this kind would, which is then counted and healed. */
  actingAs(kind: FaultKind): Pick<FaultContext, 'hold' | 'injectAt' | 'isHealed'> {
    return this.#contextFor(kind);
  }

  /** Ends all faults, repairs links and disks, and starts every node that is not quarantined. */
  heal(): void {
    this.#healed = true;
    for (const hooks of this.#hooks.values()) hooks.heal?.();
    for (const active of [...this.#active]) active.end();
    this.#options.world.network.heal();
    for (const node of this.#options.nodes) {
      node.disk.setFull(false);
      node.resume();
      node.start();
    }
  }

  /** The node stopped because its disk failed. After a while an operator repairs the disk and starts the node. */
  restartLater(node: SimNode): void {
    this.#options.world.scheduler.after(this.#random.between(100, 3000), () => {
      node.disk.setFull(false);
      this.#diskChanges.delete(node.nodeId);
      node.start();
    });
  }

  diskFaults(nodeId: NodeId): DiskFaults {
    const { disk } = this.#options.swarm;
    const change = this.#diskChanges.get(nodeId);
    return change === undefined ? disk : { ...disk, ...change() };
  }

  /** Whether a fault is active or ended less than `graceMs` ago. */
  disturbedWithin(graceMs: number): boolean {
    return this.#active.size > 0 || this.#options.world.scheduler.now() - this.#lastDisturbedAt < graceMs;
  }

  elected(partition: PartitionId): void {
    for (const hooks of this.#hooks.values()) hooks.onElected?.(partition);
  }

  /** The hooks run as an event of their own, because a node is in the middle of applying an entry. */
  shrinking(target: readonly NodeId[]): void {
    const { world, nodes } = this.#options;
    const staying = nodes.filter(({ nodeId }) => target.includes(nodeId));
    world.scheduler.after(0, () => {
      if (!this.#healed) for (const hooks of this.#hooks.values()) hooks.onShrinking?.(staying);
    });
  }

  /** Like `shrinking`, it is called while an entry is applied. */
  splitting(split: SplitRecord, moment: SplitMoment): void {
    this.#options.world.scheduler.after(0, () => {
      if (!this.#healed) for (const hooks of this.#hooks.values()) hooks.onSplit?.(split, moment);
    });
  }

  installing(nodeId: NodeId): void {
    const node = this.#options.nodes.find((candidate) => candidate.nodeId === nodeId);
    if (node !== undefined) for (const hooks of this.#hooks.values()) hooks.onInstalling?.(node);
  }

  onStep(step: Step): Interference | undefined {
    return this.#healed || this.#resting ? undefined : this.#hooks.get('held steps')?.onStep?.(step);
  }

  losesResponse(): boolean {
    return !this.#healed && !this.#resting && this.#hooks.get('held steps')?.losesResponse?.() === true;
  }

  isCorrupted(nodeId: NodeId): boolean {
    return [...this.#hooks.values()].some((hooks) => hooks.hasCorrupted?.(nodeId));
  }

  wipe(node: SimNode): void {
    for (const hooks of this.#hooks.values()) hooks.wipe?.(node);
  }

  absentNodes(): readonly NodeId[] {
    return [...this.#hooks.values()].flatMap((hooks) => hooks.absentNodes?.() ?? []);
  }

  counters(): Happened {
    return sumCounters([...this.#hooks.values()].map((hooks) => hooks.counters?.() ?? {}));
  }

  #contextFor(kind: FaultKind): FaultContext {
    const random = faults[kind].background ? new Random(this.#options.world.seed, kind) : this.#random;
    return {
      ...this.#options,
      random,
      record: () => this.#record(kind),
      hold: (durationMs, undo) => this.#hold(kind, durationMs, undo),
      holdDisk: ({ node: { nodeId }, durationMs }, change) => {
        this.#diskChanges.set(nodeId, change);
        this.#hold(kind, durationMs, () => this.#diskChanges.delete(nodeId));
      },
      injectAt: (node) => this.#inject(node),
      aimAt: (waiting) => void random.shuffle([...this.#hooks.values()]).some((hooks) => hooks.onWaiting?.(waiting)),
      repeat: (everyMs, attempt) => this.#repeat(random, everyMs, attempt),
      drawDurationMs: (msMin, msMax) => this.#drawDurationMs(random, msMin, msMax),
      isHealed: () => this.#healed,
      disturbedWithin: (graceMs) => this.disturbedWithin(graceMs),
    };
  }

  #inject(node?: SimNode): void {
    const { swarm, nodes } = this.#options;
    const random = this.#random;
    const hooks = this.#hooks.get(random.pick(swarm.faults));
    hooks?.inject?.({ node: node ?? random.pick(nodes), durationMs: this.#drawDurationMs(random, durationMsMin) });
  }

  #repeat(random: Random, everyMs: number, attempt: () => void): void {
    if (everyMs === 0) return;
    this.#options.world.scheduler.after(random.exponential(everyMs), () => {
      if (this.#healed) return;
      if (!this.#resting) attempt();
      this.#repeat(random, everyMs, attempt);
    });
  }

  #drawDurationMs(random: Random, msMin: number, msMax = durationMsMax): number {
    return Math.min(random.magnitude(msMin, msMax), this.#endsAt - this.#options.world.scheduler.now());
  }

  #record(kind: FaultKind): void {
    const { scheduler, trace } = this.#options.world;
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    for (const other of this.#active) {
      // The report's total covers only the faults that a seed selects.
      if (other.kind === kind || faults[kind].background === true || faults[other.kind].background === true) continue;
      this.pairs.add([kind, other.kind].toSorted().join(' + '));
    }
    this.#lastDisturbedAt = scheduler.now();
    trace.text(kind);
    trace.note(() => `fault: ${kind}`);
  }

  #hold(kind: FaultKind, durationMs: number, undo: () => void): void {
    const { scheduler, trace } = this.#options.world;
    this.#record(kind);
    const active: ActiveFault = {
      kind,
      end: () => {
        if (!this.#active.delete(active)) return;
        this.#lastDisturbedAt = scheduler.now();
        trace.note(() => `fault over: ${kind}`);
        undo();
      },
    };
    this.#active.add(active);
    scheduler.after(durationMs, active.end);
  }
}
