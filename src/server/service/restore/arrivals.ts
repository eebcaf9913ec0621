/**
 * Numbers restores and aborts as they arrive. `attempt.ts` shows that a lower number cannot disturb a higher one.
 *
 * Safety: an abandoned request must have a lower number than its repeat. Its node may not know that the client has left,
 * because the end of a connection is read only after the bytes that precede it.
 * - A request takes one number and keeps it, however late its file or its steps arrive.
 * - A node takes one number at a time, so retries during an election cannot reorder its requests.
 * - A restore asks for its file, with "100 Continue", only once it has its number. So when a client leaves, it has
 *   either sent no file, and nothing begins, or its number is below any that a node takes afterwards.
 *
 * Requests at different nodes that do not wait for "100 Continue" are concurrent until they have their numbers. Either
 * may then win, and the other is refused.
 */
import type { RestoreRecord } from '../../../core/kv/restore-record.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { RestoreSteps } from './steps.ts';

export interface Arrival {
  /** The number of the request's attempt. */
  readonly number: number;
  /** The coordinator's record at that moment. */
  readonly record: RestoreRecord;
}

export class Arrivals {
  #previous: Promise<unknown> = Promise.resolve();

  /** Changes no state, so a request with a bad file does not disturb a running restore. */
  async register(steps: RestoreSteps, coordinator: PartitionId): Promise<Arrival> {
    const inspected = this.#previous.then(() => steps.send(coordinator, 0, { step: 'inspect' }));
    this.#previous = inspected.catch(() => undefined);
    const { revision, record } = await inspected;
    return { number: revision, record };
  }
}
