import type { Clock } from '../../ports/clock.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { KvOutcome } from '../../cluster/routing/requests.ts';

export interface SharedPointsOptions {
  /** How far a partition is, by its leader. Answers by `deadlineAt`, monotonic ms. */
  readonly ask: (partition: PartitionId, deadlineAt: number) => Promise<KvOutcome>;
  readonly clock: Clock;
  /** Whoever waits for the next question waits so long at most until it begins. */
  readonly waitMs: number;
}

interface Question {
  readonly deadlineAt: number;
  readonly outcome: Promise<KvOutcome>;
}

/**
 * How far partitions are, asked once for all who want to know it at about the same time. A watch of all keys asks each partition, and watchers come in
 * crowds: those of a node that has stopped all look for another one.
 *
 * Safety: what was acknowledged before somebody asked must lie at or before the answer. So nobody is given the answer to a question that was under way
 * when they came: they share the next one, which begins when that has ended, or after `waitMs` if it takes longer.
 */
export class SharedPoints {
  readonly #options: SharedPointsOptions;
  /** The newest that was asked, until it is answered. */
  readonly #underWay = new Map<PartitionId, Promise<KvOutcome>>();
  readonly #next = new Map<PartitionId, Question>();

  constructor(options: SharedPointsOptions) {
    this.#options = options;
  }

  ask(partition: PartitionId, deadlineAt: number): Promise<KvOutcome> {
    const next = this.#next.get(partition);
    if (next !== undefined) {
      return this.#suits(next, deadlineAt) ? next.outcome : this.#options.ask(partition, deadlineAt);
    }
    const underWay = this.#underWay.get(partition);
    if (underWay === undefined) return this.#begin(partition, deadlineAt);
    const outcome = this.#over(underWay).then(() => {
      this.#next.delete(partition);
      return this.#begin(partition, deadlineAt);
    });
    this.#next.set(partition, { deadlineAt, outcome });
    return outcome;
  }

  /** It is answered in time, and costs hardly any of the time that there is. */
  #suits(question: Question, deadlineAt: number): boolean {
    const lostMs = deadlineAt - question.deadlineAt;
    return lostMs >= 0 && lostMs <= this.#options.waitMs;
  }

  #begin(partition: PartitionId, deadlineAt: number): Promise<KvOutcome> {
    const outcome = this.#options.ask(partition, deadlineAt);
    this.#underWay.set(partition, outcome);
    const ended = (): void => {
      if (this.#underWay.get(partition) === outcome) this.#underWay.delete(partition);
    };
    outcome.then(ended, ended);
    return outcome;
  }

  #over(underWay: Promise<KvOutcome>): Promise<void> {
    const { clock, waitMs } = this.#options;
    return new Promise((resolve) => {
      const cancel = clock.after(waitMs, resolve);
      const ended = (): void => {
        cancel();
        resolve();
      };
      underWay.then(ended, ended);
    });
  }
}
