/**
 * Cancels splits at random times, and just when their parent is about to narrow. Many cancels also meet a change of
 * leader or another fault, in the parent, the child or the metadata group.
 */
import { metadataPartition } from '../../../../../src/cluster/map/records.ts';
import type { SplitRecord } from '../../../../../src/cluster/map/split-records.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { SplitMoment } from '../../checkers/split-checker.ts';
import type { Happened } from '../../counters.ts';
import { requestChange } from '../../workload/operator.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';

/** The chance of a cancel at each moment. A split has many loads, and usually catches up twice. */
const cancelChances: Readonly<Record<SplitMoment, number>> = {
  recorded: 0.1,
  loaded: 0.01,
  'caught up': 0.4,
  narrowed: 0.1,
  abandoned: 0.1,
};
const randomEveryMs = 15_000;
const disturbedShare = 0.4;
/** A few round trips. */
const soonMsMax = 40;

export const splitCancels: Fault = { background: true, create: (context) => new SplitCancels(context) };

class SplitCancels implements FaultHooks {
  readonly #context: FaultContext;
  /** The children whose cancel was sent before their parent's log had decided. */
  readonly #raced = new Set<PartitionId>();
  #lost = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    if (this.#context.swarm.cancelsSplits) this.#context.repeat(randomEveryMs, () => this.#cancel(undefined));
  }

  counters(): Partial<Happened> {
    return { cancelledSplits: this.#context.world.splits?.abandonedFor('cancelled') ?? 0, lateCancels: this.#lost };
  }

  onSplit(split: SplitRecord, moment: SplitMoment): void {
    const { world, swarm, random } = this.#context;
    if (!swarm.cancelsSplits) return;
    if (moment === 'narrowed' && this.#raced.has(split.child)) this.#lost += 1;
    const cancels = random.chance(cancelChances[moment]);
    if ((cancels || moment === 'abandoned') && random.chance(disturbedShare)) this.#soon(() => this.#disturb(split));
    if (!cancels) return;
    this.#soon(() => {
      if (world.splits?.copying.includes(split) === true) this.#raced.add(split.child);
      this.#cancel(random.pick([split.parent, split.child, undefined]));
    });
  }

  #cancel(partition: PartitionId | undefined): void {
    const { splits, violated } = this.#context.world;
    requestChange(this.#context, { type: 'cancel_splits', partition })
      .then((outcome) => {
        if (outcome?.type === 'accepted') for (const { child } of outcome.plan.splits ?? []) splits?.cancelled(child);
      })
      .catch(violated);
  }

  #disturb({ parent, child }: SplitRecord): void {
    const { nodes, random, hold, drawDurationMs, injectAt } = this.#context;
    const group = random.pick([parent, parent, child, metadataPartition]);
    const leader = nodes.find((node) => node.replica(group)?.leads === true);
    if (leader === undefined) return;
    switch (random.pick(['transfer', 'power cut', 'any'] as const)) {
      case 'transfer':
        return void leader.transferLeadership(group, random.pick(nodes).nodeId, 1000);
      case 'power cut':
        leader.cutPower();
        return hold(drawDurationMs(50), () => leader.start());
      case 'any':
        return injectAt(leader);
    }
  }

  #soon(action: () => void): void {
    const { world, random, isHealed } = this.#context;
    world.scheduler.after(random.magnitude(0.1, soonMsMax), () => {
      if (!isHealed()) action();
    });
  }
}
