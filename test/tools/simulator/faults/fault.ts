/**
 * A fault that the simulator injects. Each is one file and one row in `faults.ts`.
 *
 * Faults stay within what the store guarantees to survive, so a violation is always a bug: any number of crashes, power
 * cuts, pauses and network faults; failing and full disks that keep what they acknowledged; and corruption on so few
 * nodes that every partition keeps a healthy majority.
 */
import type { SplitRecord } from '../../../../src/cluster/map/split-records.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { SplitMoment } from '../checkers/split-checker.ts';
import type { Happened } from '../counters.ts';
import type { Random } from '../random.ts';
import type { SwarmParameters } from '../swarm-parameters.ts';
import type { DiskFaults } from '../world/disk.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { Interference, Step } from '../world/steps.ts';
import type { World } from '../world/world.ts';

export interface Fault {
  /**
   * A background fault schedules itself from `start`, has its own random stream, and is not selected by `--faults`.
   * All others wait for the injector to call `inject`.
   */
  readonly background?: true;
  /** Called once per run. Holds the fault's state, and may draw its parameters from `context.random`. */
  create(context: FaultContext): FaultHooks;
}

export interface FaultHooks {
  /** Called once, when the cluster has formed. */
  start?(): void;
  /** Called each time the injector picks this fault. It may do nothing, for example if the node is down. */
  inject?(target: Target): void;
  /** Called once, when the faults end. It need not undo what was passed to `hold`. */
  heal?(): void;
  /** Added to the report. */
  counters?(): Partial<Happened>;
  onElected?(partition: PartitionId): void;
  /** The controller has decided to shrink a group to these nodes, and has not changed its voters yet. */
  onShrinking?(staying: readonly SimNode[]): void;
  onSplit?(split: SplitRecord, moment: SplitMoment): void;
  /** The node has begun to install a snapshot or to destroy a replica. */
  onInstalling?(node: SimNode): void;
  /** Decides what happens to a step that is about to start. */
  onStep?(step: Step): Interference | undefined;
  /** Whether the response that a node is about to send to a client is lost. */
  losesResponse?(): boolean;
  /** Splits the partition or moves its replica off the node, because a step waits there. Returns whether it tried. */
  onWaiting?(waiting: Waiting): boolean;
  /** Whether the fault corrupted this node's disk, so that the node is right to report corruption. */
  hasCorrupted?(nodeId: NodeId): boolean;
  /** Wipes this node's disk, also after the faults have ended. It rejoins by itself. */
  wipe?(node: SimNode): void;
  /** Nodes that the fault took out of the cluster and that have not rejoined yet. */
  absentNodes?(): readonly NodeId[];
}

/** A step waits on this node for `durationMs`. */
export interface Waiting {
  readonly node: SimNode;
  readonly partition: PartitionId;
  readonly durationMs: number;
}

/** A random node and a random duration, for a fault to use if it needs them. */
export interface Target {
  readonly node: SimNode;
  readonly durationMs: number;
}

export interface FaultContext {
  readonly world: World;
  readonly swarm: SwarmParameters;
  readonly nodes: readonly SimNode[];
  readonly random: Random;
  /** Counts one occurrence of the fault and adds it to the trace. */
  readonly record: () => void;
  /** Records a fault that lasts. `undo` runs once: after `durationMs`, or when the faults end. */
  readonly hold: (durationMs: number, undo: () => void) => void;
  /** Like `hold`, and overrides the behavior of the node's disk meanwhile. `change` is called for each batch. */
  readonly holdDisk: (target: Target, change: () => Partial<DiskFaults>) => void;
  /** Injects one of the faults that the seed selected, with this node as its target. */
  readonly injectAt: (node: SimNode) => void;
  /** Lets one of the seed's faults act on a waiting step. See `onWaiting`. */
  readonly aimAt: (waiting: Waiting) => void;
  /** Runs `attempt` at random intervals of this mean until the faults end. A mean of 0 never runs it. */
  readonly repeat: (everyMs: number, attempt: () => void) => void;
  /** A random duration of at least `msMin`, unless the faults end sooner. */
  readonly drawDurationMs: (msMin: number, msMax?: number) => number;
  readonly isHealed: () => boolean;
  /** Whether a recorded fault is active or ended less than `graceMs` ago. */
  readonly disturbedWithin: (graceMs: number) => boolean;
  /** Directs clients to a leader that was cut off, to see whether it still responds. */
  readonly onCutOff: (leader: SimNode) => void;
}
