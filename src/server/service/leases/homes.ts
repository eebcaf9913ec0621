/** Chooses the home of a lease that may live anywhere: each partition in turn, except those that do not respond. */
import type { ServicePorts } from '../backend.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import type { Records } from './partitions.ts';

const attemptsMax = 3;
const avoidMs = 10_000;

export class Homes {
  readonly #ports: ServicePorts;
  readonly #avoidedUntil = new Map<number, number>();
  #turn = 0;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /**
   * A grant that is slow or finds no leader is repeated in another partition, and the first to succeed counts.
   * A slow one is not given up, because the whole cluster may be slow. A surplus lease expires unused.
   */
  grant(timeoutMs: number, grantIn: (home: number) => Promise<Records | Refusal>): Promise<Records | Refusal> {
    const { backend, clock } = this.#ports;
    const deadlineAt = clock.monotonicMs() + timeoutMs;
    return new Promise((resolve, reject) => {
      let [left, pending] = [Math.min(attemptsMax, backend.partitions().length), 0];
      let failure: Refusal | undefined;
      const attempt = (): void => {
        const home = this.#next();
        [left, pending] = [left - 1, pending + 1];
        let hasMovedOn = false;
        const moveOn = (): void => {
          this.#avoidedUntil.set(home, clock.monotonicMs() + avoidMs);
          if (!hasMovedOn && left > 0 && clock.monotonicMs() < deadlineAt) attempt();
          hasMovedOn = true;
        };
        const cancelTimer = clock.after(Math.ceil(timeoutMs / attemptsMax), moveOn);
        grantIn(home).then((result) => {
          cancelTimer();
          pending -= 1;
          if (!isRefusal(result)) {
            left = 0;
            return resolve(result);
          }
          if (failure?.code !== 'outcome_unknown') failure = result;
          if (result.code === 'no_leader' || result.code === 'partition_stopped') moveOn();
          if (pending === 0) resolve(failure);
        }, reject);
      };
      attempt();
    });
  }

  #next(): number {
    const { backend, clock } = this.#ports;
    const all = backend.partitions();
    for (let skipped = 0; ; skipped += 1) {
      const home = all[this.#turn++ % all.length] as number;
      if (skipped === all.length || (this.#avoidedUntil.get(home) ?? -Infinity) <= clock.monotonicMs()) return home;
    }
  }
}
