/** How far a split has come on its parent's leader, and what blocks it. A lasting reason is logged. */
import type { Clock } from '../../base/clock.ts';

/** `call`: the last call to the child or the parent failed. `step`: calls may succeed, but the step cannot end. */
type BlockReasonKind = 'call' | 'step';

const cutOffMs = 3000;
const firstWarningMs = 10_000;
const nextWarningMs = 300_000;

export class SplitProgress {
  /** The share of the current phase that is done, 0 to 1. */
  progress = 0;
  slowsWrites = false;
  /** Why the copy is put off on purpose. */
  delay: string | undefined;
  readonly #clock: Clock;
  readonly #warn: (blockedBy: string) => void;
  readonly #blockReasons: Record<BlockReasonKind, string | undefined> = { call: undefined, step: undefined };
  #failingSince = Infinity;
  #warnsAt: number | undefined;

  constructor(clock: Clock, warn: (blockedBy: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** What the split is waiting for, for the operator. */
  get blockedBy(): string | undefined {
    return this.#blockReasons.call ?? this.#blockReasons.step ?? this.delay;
  }

  /** Whether calls have failed for so long that load is not the likely cause. */
  get isCutOff(): boolean {
    return this.#clock.monotonicMs() - this.#failingSince >= cutOffMs;
  }

  setBlockReason(kind: BlockReasonKind, blockReason: string | undefined): void {
    this.#blockReasons[kind] = blockReason;
    const { blockedBy } = this;
    const now = this.#clock.monotonicMs();
    this.#failingSince = this.#blockReasons.call === undefined ? Infinity : Math.min(this.#failingSince, now);
    this.#warnsAt = blockedBy === undefined ? undefined : (this.#warnsAt ?? now + firstWarningMs);
    if (blockedBy === undefined || now < (this.#warnsAt ?? now)) return;
    this.#warnsAt = now + nextWarningMs;
    this.#warn(blockedBy);
  }

  restart(): void {
    this.progress = 0;
    this.delay = undefined;
    this.setBlockReason('step', undefined);
  }
}
