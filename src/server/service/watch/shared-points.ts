import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { rangeName, type AskPoint } from './positions.ts';

export interface SharedPointsOptions {
  readonly ask: AskPoint;
  readonly clock: Clock;
  /** The longest that a caller waits for the next request to be sent. */
  readonly waitMs: number;
}

interface NextRequest {
  readonly deadlineAt: number;
  readonly outcome: Promise<KvOutcome>;
}

/**
 * Shares requests for a partition's position among concurrent callers. A prefix watch asks every partition, and watches
 * arrive in bursts, such as when a node stops. A request that waits for locks is shared only for the same keys.
 *
 * Safety: the position must include everything that was acknowledged before the call. So a caller never joins a request
 * in flight. It shares the next one, which is sent when that has ended, or after `waitMs`.
 */
export class SharedPoints {
  readonly #options: SharedPointsOptions;
  /** The newest request of each kind, until its response. */
  readonly #inFlight = new Map<string, Promise<KvOutcome>>();
  readonly #next = new Map<string, NextRequest>();

  constructor(options: SharedPointsOptions) {
    this.#options = options;
  }

  ask(partition: PartitionId, deadlineAt: number, keys?: KeyBounds): Promise<KvOutcome> {
    const name = keys === undefined ? `${partition}` : `${partition} ${rangeName(keys)}`;
    const send = (): Promise<KvOutcome> => this.#options.ask(partition, deadlineAt, keys);
    const next = this.#next.get(name);
    if (next !== undefined) return this.#suits(next, deadlineAt) ? next.outcome : send();
    const inFlight = this.#inFlight.get(name);
    if (inFlight === undefined) return this.#track(name, send());
    const outcome = this.#ended(inFlight).then(() => {
      this.#next.delete(name);
      return this.#track(name, send());
    });
    this.#next.set(name, { deadlineAt, outcome });
    return outcome;
  }

  /** Whether the request ends by the caller's deadline, and not much earlier. */
  #suits(request: NextRequest, deadlineAt: number): boolean {
    const lostMs = deadlineAt - request.deadlineAt;
    return lostMs >= 0 && lostMs <= this.#options.waitMs;
  }

  #track(name: string, outcome: Promise<KvOutcome>): Promise<KvOutcome> {
    this.#inFlight.set(name, outcome);
    const ended = (): void => {
      if (this.#inFlight.get(name) === outcome) this.#inFlight.delete(name);
    };
    outcome.then(ended, ended);
    return outcome;
  }

  #ended(inFlight: Promise<KvOutcome>): Promise<void> {
    const { clock, waitMs } = this.#options;
    return new Promise((resolve) => {
      const cancel = clock.after(waitMs, resolve);
      const ended = (): void => {
        cancel();
        resolve();
      };
      inFlight.then(ended, ended);
    });
  }
}
