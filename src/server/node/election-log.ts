/** Logs elections. A lost node can cause thousands, so those beyond the first few of a period share one line. */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';

const periodMs = 5000;
const linesPerPeriodMax = 20;

export class ElectionLog {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'after'>;
  /** The elections of this period that have no line of their own, by winner. */
  readonly #summarized = new Map<NodeId, number>();
  #lines = 0;
  #cancelTimer: (() => void) | undefined;

  constructor({ logger, clock }: { readonly logger: Logger; readonly clock: Pick<Clock, 'after'> }) {
    this.#logger = logger;
    this.#clock = clock;
  }

  record(partition: PartitionId, { nodeId: leader, term }: LeaderHint): void {
    this.#cancelTimer ??= this.#clock.after(periodMs, () => this.flush());
    if (this.#lines < linesPerPeriodMax) {
      this.#lines += 1;
      this.#logger.info({ partition, leader, term }, 'leader elected');
    } else {
      this.#summarized.set(leader, (this.#summarized.get(leader) ?? 0) + 1);
    }
  }

  /** Ends the period, and leaves no timer. */
  flush(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#lines = 0;
    const elections = [...this.#summarized.values()].reduce((total, count) => total + count, 0);
    if (elections === 0) return;
    this.#logger.info({ elections, leaders: Object.fromEntries(this.#summarized) }, 'more leaders elected');
    this.#summarized.clear();
  }
}
