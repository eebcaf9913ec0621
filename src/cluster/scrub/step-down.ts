/** Transfers leadership away from a diverged replica, to one that agrees with the majority. */
import { sleep, type Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Replica } from '../replica/replica.ts';

export interface StepDownOptions {
  readonly clock: Clock;
  readonly replica: Pick<Replica, 'status'> & { readonly leadership: Pick<Replica['leadership'], 'transfer'> };
  readonly transferees: readonly NodeId[];
  /** The time allowed for each transferee. */
  readonly attemptMs: number;
}

/** A transfer takes only a few messages and fsyncs. */
const pollMs = 5;

/** Tries each transferee in turn. Resolves with whether this replica has stopped leading. */
export async function stepDown({ clock, replica, transferees, attemptMs }: StepDownOptions): Promise<boolean> {
  const leads = (): boolean => replica.status().role === 'leader';
  for (const transferee of transferees) {
    if (!leads()) break;
    const endsAt = clock.monotonicMs() + attemptMs;
    const begun = replica.leadership.transfer(transferee);
    while (begun.type === 'started' && leads() && clock.monotonicMs() < endsAt) {
      await sleep(clock, pollMs);
    }
  }
  return !leads();
}
