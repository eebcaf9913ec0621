/** The means of a parent's leader during a split. */
import type { ByteRate } from '../../base/byte-rate.ts';
import { sleep, type Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../config/config.ts';
import { encodeCommand } from '../../core/kv/command.ts';
import type { SplitStep } from '../../core/kv/commands/split-codec.ts';
import type { SplitResult } from '../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { GroupMembers } from '../admin/group-members.ts';
import type { NodeLevels } from '../features/node-levels.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import type { ChildCallBlocked, ChildCalls, ChildState, ChildStep } from './child-calls.ts';
import type { SplitLeadership, LeadershipPorts } from './leadership.ts';
import { SplitProgress } from './progress.ts';
import type { SpareSpace } from './space.ts';
import { StepTime } from './step-time.ts';

export interface ParentPorts {
  readonly children: ChildCalls;
  readonly replicas: Pick<LeadershipPorts['replicas'], 'replica'>;
  readonly members: Pick<GroupMembers, 'view'>;
  readonly map: Pick<LiveMap, 'forming' | 'created' | 'partition'>;
  readonly levels: Pick<NodeLevels, 'active'>;
  readonly space: Pick<SpareSpace, 'measure' | 'shortNode'>;
  /** While it returns a reason, the copy to that child does not begin. */
  readonly copyDelay?: ((child: PartitionId) => string | undefined) | undefined;
  readonly config: Pick<Config, 'raft' | 'storage'>;
  readonly logger: Logger;
  readonly clock: Clock;
  /** See `map/distance.ts`. */
  readonly farthestMs: () => number;
  /** Paces the reads of all splits on this node. */
  readonly rate: ByteRate;
  readonly limits: {
    /** A step gets more where that proves too little. */
    readonly stepTimeoutMs: number;
    /** One read of the parent's rows takes `pagesPerRead` times `pageBytes`, and more between distant nodes. */
    readonly pageBytes: number;
    readonly pagesPerRead: number;
    /** The size of a full load. */
    readonly entryBytes: number;
    /** No log entry may be larger. */
    readonly entryBytesMax: number;
  };
}

/** The attempt cannot succeed, and another one must start from the beginning. */
export class AttemptFailed extends Error {
  override readonly name = 'AttemptFailed';
}

/** The condition of `Parent.unless` has come true. */
class Interrupted extends Error {
  override readonly name = 'Interrupted';
}

const retryMs = 200;

/** Every method that waits throws once the leadership has ended. */
export class Parent {
  readonly leadership: SplitLeadership;
  readonly ports: ParentPorts;
  readonly status: SplitProgress;
  readonly stepTime: StepTime;
  readonly #interruptions: (() => boolean)[] = [];

  constructor(leadership: SplitLeadership, ports: ParentPorts) {
    this.leadership = leadership;
    this.ports = ports;
    this.stepTime = new StepTime(ports.limits.stepTimeoutMs);
    this.status = new SplitProgress(ports.clock, (blockedBy) =>
      ports.logger.warn({ partition: leadership.partition, blockedBy }, 'a split is blocked'),
    );
  }

  deadline(): number {
    return this.ports.clock.monotonicMs() + this.stepTime.timeoutMs;
  }

  /** Runs `work`, and ends it at its next wait once `isOver` returns true. Returns whether it ran to its end. */
  async unless(isOver: () => boolean, work: () => Promise<void>): Promise<boolean> {
    this.#interruptions.push(isOver);
    try {
      this.check();
      await work();
      return true;
    } catch (error) {
      if (error instanceof Interrupted && error.cause === isOver) return false;
      throw error;
    } finally {
      this.#interruptions.pop();
    }
  }

  check(): void {
    this.leadership.check();
    const cause = this.#interruptions.find((isOver) => isOver());
    if (cause !== undefined) throw new Interrupted('the work is no longer wanted', { cause });
  }

  /** Call it before `shortNode`, which could otherwise use the measurements of an earlier split. */
  async measureSpace(partition: PartitionId): Promise<void> {
    await Promise.all(this.#nodesOf(partition).map((nodeId) => this.ports.space.measure(nodeId)));
    this.check();
  }

  /** A node of the partition that cannot spare `bytes` of disk space. */
  shortNode(partition: PartitionId, bytes = 0): NodeId | undefined {
    return this.ports.space.shortNode(this.#nodesOf(partition), bytes);
  }

  /** Returns the number of a new attempt, which exceeds those of all earlier leaders. */
  async begin(): Promise<number> {
    const range = this.ports.map.created(this.leadership.partition) as PartitionDescriptor;
    const { accepted, revision } = await this.propose({ step: 'begin', range });
    if (!accepted) throw new AttemptFailed('the partition is closed for a restore, or not open yet');
    return revision;
  }

  async wait(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= retryMs) {
      await sleep(this.ports.clock, Math.min(leftMs, retryMs));
      this.check();
    }
  }

  /** Proposes a step to the parent until it is applied. */
  propose(step: SplitStep): Promise<SplitResult> {
    const proposeOnce = async (): Promise<SplitResult | ChildCallBlocked> => {
      const result = await this.leadership.propose(encodeCommand({ type: 'split', ...step }), this.deadline());
      return result.type === 'failed' ? { type: 'blocked', detail: result.detail } : result;
    };
    return this.retry(() => this.#timed(proposeOnce()));
  }

  /** Sends a step to the child until it is applied. */
  send(child: PartitionId, step: ChildStep): Promise<ChildState> {
    return this.retry(() => this.#timed(this.#sendOnce(child, step, this.deadline())));
  }

  /**
   * Sends one or more steps without waiting in between. One that fails, or overtakes another and is refused, is sent again
   * after those before it. Returns the state after the last step, or after the first that is refused even then.
   */
  async sendAll(child: PartitionId, steps: readonly ChildStep[]): Promise<ChildState> {
    const { timeoutMs } = this.stepTime;
    const replies = steps.map((step, at) => this.#sendOnce(child, step, this.deadline() + (at * timeoutMs) / 4));
    for (let at = 0; ; at += 1) {
      const pending = replies[at] as Promise<ChildState | ChildCallBlocked>;
      // The later steps also wait for those before them.
      const reply = await this.#checking(at === 0 ? this.#timed(pending) : pending);
      this.check();
      this.status.setBlockReason('call', isBlocked(reply) ? reply.detail : undefined);
      const state = !isBlocked(reply) && reply.accepted ? reply : await this.send(child, steps[at] as ChildStep);
      if (!state.accepted || at === steps.length - 1) return state;
      // The later steps have met the same gap.
      if (!isBlocked(reply) && !reply.accepted) return this.sendAll(child, steps.slice(at + 1));
    }
  }

  async retry<Reply extends { readonly type: string }>(call: () => Promise<Reply | ChildCallBlocked>): Promise<Reply> {
    for (;;) {
      const reply = await this.#checking(call());
      this.check();
      this.status.setBlockReason('call', isBlocked(reply) ? reply.detail : undefined);
      if (!isBlocked(reply)) return reply;
      await this.wait(retryMs);
    }
  }

  /** Call it in the turn in which the commit was started. */
  async #timed<Reply extends { readonly type: string }>(commit: Promise<Reply>): Promise<Reply> {
    const { clock } = this.ports;
    const startedAt = clock.monotonicMs();
    const reply = await commit;
    const tookMs = clock.monotonicMs() - startedAt;
    if (isBlocked(reply)) this.stepTime.failed(tookMs);
    else this.stepTime.succeeded(tookMs);
    return reply;
  }

  /** A call may have a long timeout, which must not delay the end of the work. Its step may still be applied. */
  async #checking<Reply>(call: Promise<Reply>): Promise<Reply> {
    for (;;) {
      let cancelTimer = (): void => undefined;
      const waited = new Promise<undefined>((resolve) => {
        cancelTimer = this.ports.clock.after(this.ports.limits.stepTimeoutMs, () => resolve(undefined));
      });
      const reply = await Promise.race([call, waited]).finally(cancelTimer);
      if (reply !== undefined) return reply;
      this.check();
    }
  }

  #sendOnce(child: PartitionId, step: ChildStep, deadlineAt: number): Promise<ChildState | ChildCallBlocked> {
    const { replica } = this.leadership;
    const body = encodeCommand({ type: 'split', ...step });
    // Safety: an entry that no frame can carry would stall the child for good.
    if (body.length > this.ports.limits.entryBytesMax) {
      throw new AttemptFailed(`a row of ${body.length} bytes cannot be sent; raise transport.frameBytesMax`);
    }
    const { generation } = replica.committedConfiguration();
    const logTime = step.step === 'open' ? replica.logClock.now() : 0;
    return this.ports.children.step(child, { body, incarnation: generation, logTime }, deadlineAt);
  }

  #nodesOf(partition: PartitionId): readonly NodeId[] {
    return this.ports.map.partition(partition)?.replicas.map(({ nodeId }) => nodeId) ?? [];
  }
}

function isBlocked(reply: { readonly type: string }): reply is ChildCallBlocked {
  return reply.type === 'blocked';
}
