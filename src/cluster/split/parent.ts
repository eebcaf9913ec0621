/** The means of a parent's leader during a split, and how far the split has come. */
import type { ByteRate } from '../../base/byte-rate.ts';
import { sleep, type Clock } from '../../base/clock.ts';
import { encodeCommand } from '../../core/kv/command.ts';
import type { SplitResult, SplitStep } from '../../core/kv/commands/split.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { GroupMembers } from '../admin/group-members.ts';
import type { Blocked, ChildCalls, ChildState, ChildStep } from './child-calls.ts';
import type { Leadership } from './leadership.ts';

export interface ParentPorts {
  readonly children: ChildCalls;
  readonly members: Pick<GroupMembers, 'view'>;
  readonly clock: Clock;
  /** Paces the reads of all splits on this node. */
  readonly rate: ByteRate;
  readonly limits: {
    readonly stepTimeoutMs: number;
    /** The size of one read of the parent's rows. */
    readonly pageBytes: number;
    /** The size of an entry with changed rows. */
    readonly entryBytes: number;
    /** No log entry may be larger. */
    readonly entryBytesMax: number;
  };
}

export interface SplitProgress {
  /** The share of the current phase that is done, 0 to 1. */
  progress: number;
  /** What the split is waiting for, for the operator. */
  blockedBy: string | undefined;
}

/** The attempt cannot succeed, and another one must start from the beginning. */
export class AttemptFailed extends Error {
  override readonly name = 'AttemptFailed';
}

const retryMs = 200;

/** Every method that waits throws once the leadership has ended. */
export class Parent {
  readonly leadership: Leadership;
  readonly ports: ParentPorts;
  readonly status: SplitProgress = { progress: 0, blockedBy: undefined };

  constructor(leadership: Leadership, ports: ParentPorts) {
    this.leadership = leadership;
    this.ports = ports;
  }

  deadline(): number {
    return this.ports.clock.monotonicMs() + this.ports.limits.stepTimeoutMs;
  }

  async wait(ms: number): Promise<void> {
    await sleep(this.ports.clock, ms);
    this.leadership.check();
  }

  async pace(bytes: number): Promise<void> {
    await this.ports.rate.take(bytes).granted;
    this.leadership.check();
  }

  /** Proposes a step to the parent until it is applied. */
  propose(step: SplitStep): Promise<SplitResult> {
    return this.retry<SplitResult>(async () => {
      const result = await this.leadership.propose(encodeCommand({ type: 'split', ...step }), this.deadline());
      return result.type === 'failed' ? { type: 'blocked', detail: result.detail } : result;
    });
  }

  /** Sends a step to the child until it is applied. */
  send(child: PartitionId, step: ChildStep): Promise<ChildState> {
    const { replica } = this.leadership;
    const body = encodeCommand({ type: 'split', ...step });
    // Safety: an entry that no frame can carry would stall the child for good.
    if (body.length > this.ports.limits.entryBytesMax) {
      throw new AttemptFailed(`a row of ${body.length} bytes cannot be sent; raise transport.frameBytesMax`);
    }
    return this.retry(() => {
      const { incarnation } = replica.committedConfiguration();
      const logTime = step.step === 'open' ? replica.logClock.now() : 0;
      return this.ports.children.step(child, { body, incarnation, logTime }, this.deadline());
    });
  }

  async retry<Reply extends { readonly type: string }>(call: () => Promise<Reply | Blocked>): Promise<Reply> {
    for (;;) {
      const reply = await call();
      this.leadership.check();
      this.status.blockedBy = isBlocked(reply) ? reply.detail : undefined;
      if (!isBlocked(reply)) return reply;
      await this.wait(retryMs);
    }
  }
}

function isBlocked(reply: { readonly type: string }): reply is Blocked {
  return reply.type === 'blocked';
}
