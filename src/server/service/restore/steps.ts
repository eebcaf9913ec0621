/** Sends the steps of a restore to the partitions, and repeats them through elections and overload. */
import type { RestoreStep } from '../../../core/kv/commands/restore.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { RestoreResult } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { refusal, type Refusal } from '../refusal.ts';
import type { RestoreBlocked, RestoreBackend } from './backend.ts';

/** Ends a restore from within the file reader's callbacks, which can only be left by throwing. */
export class RestoreStopped extends Error {
  override readonly name = 'RestoreStopped';
  readonly refusal: Refusal;

  constructor(reason: Refusal) {
    super(reason.detail);
    this.refusal = reason;
  }
}

export function stopped(code: Refusal['code'], detail: string): RestoreStopped {
  return new RestoreStopped(refusal(code, detail));
}

export function superseded(): RestoreStopped {
  return stopped('change_refused', 'Another restore or an abort has taken over from this one.');
}

/** One try may wait this long for a leader that is frozen or cut off. */
const tryTimeoutMs = 5000;
/** A restore fails when one step has not succeeded for this long. */
export const stepTimeoutMs = 30_000;
const retryDelayMs = 50;
const partitionsAtOnce = 32;

export class RestoreSteps {
  readonly backend: RestoreBackend;
  readonly #clock: Clock;
  readonly #objection: () => Refusal | undefined;

  /** `objection` is consulted before every try, and stops the restore if it returns a reason. */
  constructor(backend: RestoreBackend, clock: Clock, objection: () => Refusal | undefined) {
    this.backend = backend;
    this.#clock = clock;
    this.#objection = objection;
  }

  /** Returns a copy for steps that must finish even if the caller has left or lost access. */
  unstoppable(): RestoreSteps {
    return new RestoreSteps(this.backend, this.#clock, () => undefined);
  }

  send(partition: PartitionId, attempt: number, step: RestoreStep): Promise<RestoreResult> {
    const command = { type: 'restore', attempt, ...step } as const;
    return this.retry(partition, (deadlineAt) => this.backend.step(partition, command, deadlineAt));
  }

  /** Sends a step that is refused only if another attempt has taken over. */
  async require(partition: PartitionId, attempt: number, step: RestoreStep): Promise<void> {
    if (!(await this.send(partition, attempt, step)).accepted) throw superseded();
  }

  async retry<Result extends { readonly type: string }>(
    partition: PartitionId,
    call: (deadlineAt: number) => Promise<Result | RestoreBlocked>,
  ): Promise<Result> {
    const clock = this.#clock;
    const giveUpAt = clock.monotonicMs() + stepTimeoutMs;
    for (;;) {
      const objection = this.#objection();
      if (objection !== undefined) throw new RestoreStopped(objection);
      const result = await call(clock.monotonicMs() + tryTimeoutMs);
      if (!isBlocked(result)) return result;
      if (result.final || clock.monotonicMs() >= giveUpAt) {
        throw stopped('restore_failed', `Partition ${partition} cannot continue: ${result.detail.replace(/\.$/, '')}.`);
      }
      await sleep(clock, retryDelayMs);
    }
  }
}

function isBlocked(result: { readonly type: string }): result is RestoreBlocked {
  return result.type === 'blocked';
}

/** Returns the results in order. After a failure it starts no more work, and throws once the rest has ended. */
export async function inEach<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const errors: unknown[] = [];
  const waiting = items.entries();
  const worker = async (): Promise<void> => {
    for (const [at, item] of waiting) {
      if (errors.length > 0) return;
      results[at] = await work(item);
    }
  };
  await Promise.all(
    Array.from({ length: partitionsAtOnce }, () => worker().catch((error: unknown) => errors.push(error))),
  );
  if (errors.length > 0) throw errors[0];
  return results;
}
