/**
 * Holds a step where work waits, and meanwhile changes what the step relies on.
 *
 * A fault at a random time rarely meets a step that takes a millisecond. So each seed selects some kinds of step, as
 * FoundationDB's BUGGIFY selects places in the code. Each of those kinds is disturbed equally often, however rare it is.
 *
 * A late step does harm only if the rest of the cluster moves on meanwhile. So one step at a time is the target, for which a
 * whole node may wait and whose partition changes. Any other is only delayed, refused or abandoned.
 */
import { keyHash } from '../../../../../src/core/kv/key-hash.ts';
import { writeStages } from '../../../../../src/cluster/replica/write/pipeline.ts';
import type { Happened } from '../../counters.ts';
import type { Place } from '../../world/holds.ts';
import type { Interference, Step } from '../../world/steps.ts';
import type { Fault, FaultContext, FaultHooks, Waiting } from '../fault.ts';
import { leaveAndReturn } from './leadership.ts';

/** Where a step waits: before it starts, inside its node, or after it has taken effect. */
type Wait = 'start' | Place | 'response';

/** These delay no other step. */
const ownWaits: readonly Wait[] = ['start', 'start', 'response'];
const waitsOfReads: readonly Wait[] = ['start', 'reads', 'reads', 'response'];
const waitsAroundStages: readonly Wait[] = ['start', 'reads', 'log', 'state'];
const waitsOfWrites: readonly Wait[] = [...writeStages, ...waitsAroundStages, ...waitsAroundStages];
/** From less than an election timeout to several. */
const holdMsMin = 300;
const holdMsMax = 5000;
const refusedShare = 0.1;
/** The share of held steps whose caller gives up on them, and so may retry while they still wait. */
const abandonedShare = 0.7;
/** The shares of targets whose leader changes, and of those that are split or moved if the seed does that. */
const leaderShare = 0.8;
const layoutShare = 0.3;

export const heldSteps: Fault = { background: true, create: (context) => new HeldSteps(context) };

class HeldSteps implements FaultHooks {
  readonly #context: FaultContext;
  /** Each kind of step that has occurred, and when it last did. */
  readonly #kinds = new Map<string, { readonly isSelected: boolean; readonly at: number }>();
  #hasTarget = false;
  #isStarted = false;
  #held = 0;
  #lost = 0;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    this.#isStarted = true;
  }

  counters(): Partial<Happened> {
    return { heldSteps: this.#held, lostResponses: this.#lost };
  }

  losesResponse(): boolean {
    const { swarm, random, record } = this.#context;
    if (!this.#isStarted || !random.chance(swarm.aim?.lostShare ?? 0)) return false;
    this.#lost += 1;
    record();
    return true;
  }

  onStep(step: Step): Interference | undefined {
    const { world, random, record, hold, drawDurationMs } = this.#context;
    if (!this.#isStarted || !this.#isDisturbed(step.kind)) return undefined;
    if (random.chance(refusedShare)) {
      record();
      world.trace.note(() => `${step.nodeId} refuses ${step.kind}`);
      return { isRefused: true };
    }
    const durationMs = drawDurationMs(holdMsMin, holdMsMax);
    const lostAfterMs = random.chance(abandonedShare) ? durationMs * random.magnitude(0.05, 1) : undefined;
    const target = this.#hasTarget ? undefined : this.#locate(step, durationMs);
    const wait = random.pick(target === undefined ? ownWaits : step.mayWrite ? waitsOfWrites : waitsOfReads);
    this.#held += 1;
    if (lostAfterMs !== undefined) this.#lost += 1;
    world.trace.note(() => `${step.nodeId} holds ${step.kind} for ${Math.round(durationMs)} ms at: ${wait}`);
    if (target === undefined) hold(durationMs, () => undefined);
    else this.#aimAt(target);
    if (wait === 'start') return { startMs: durationMs, lostAfterMs };
    if (wait === 'response') return { responseMs: durationMs, lostAfterMs };
    world.holds?.hold((target?.node ?? step).nodeId, wait, durationMs);
    return { lostAfterMs };
  }

  /** The chance grows with the time since the last step of this kind, so that all selected kinds have the same rate. */
  #isDisturbed(kind: string): boolean {
    const { world, swarm, random } = this.#context;
    const { kindsShare = 0, everyMs = Infinity } = swarm.aim ?? {};
    const now = world.scheduler.now();
    const seen = this.#kinds.get(kind) ?? { isSelected: random.stream(`holds ${kind}`).chance(kindsShare), at: 0 };
    this.#kinds.set(kind, { ...seen, at: now });
    return seen.isSelected && random.chance((now - seen.at) / everyMs);
  }

  /** The leader that will run the step. Undefined for a step of no partition, or one that is about to be redirected. */
  #locate({ nodeId, isFromPeer, partition, key }: Step, durationMs: number): Waiting | undefined {
    const { world, nodes } = this.#context;
    const id = partition ?? (key && world.map.partitionOf(keyHash(key)).id);
    if (id === undefined) return undefined;
    const leader = nodes.find((one) => (!isFromPeer || one.nodeId === nodeId) && one.replica(id)?.leads === true);
    return leader && { node: leader, partition: id, durationMs };
  }

  #aimAt(target: Waiting): void {
    const context = this.#context;
    const { world, random, hold, isHealed, aimAt } = context;
    this.#hasTarget = true;
    hold(target.durationMs, () => (this.#hasTarget = false));
    // The node is in the middle of an event.
    world.scheduler.after(0, () => {
      if (isHealed()) return;
      if (random.chance(leaderShare)) leaveAndReturn(context, target);
      if (random.chance(layoutShare)) aimAt(target);
    });
  }
}
