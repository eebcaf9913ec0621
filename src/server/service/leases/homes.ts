/**
 * Chooses the home of a lease that may live anywhere. The partitions that this node leads take turns, because they need
 * no forwarding. The others take over for those that are full or do not respond.
 *
 * Concurrent grants share a turn. Leases that are granted together are usually renewed together, and the renewals of
 * one home share a log entry.
 */
import type { ServicePorts } from '../backend.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import type { LeaseRecordsRead } from './partitions.ts';

const attemptsMax = 3;
/** A steady stream of grants must still use every partition. */
const grantsPerTurnMax = 64;
const avoidMs = 10_000;
/** After these, another partition may still grant the lease. */
const partitionFailures: ReadonlySet<Refusal['code']> = new Set([
  'no_leader',
  'partition_stopped',
  'overloaded',
  'disk_full',
]);

export class Homes {
  readonly #ports: ServicePorts;
  readonly #avoidedUntil = new Map<number, number>();
  #turn = -1;
  #grantsInTurn = 0;
  #grantsInFlight = 0;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /**
   * A grant that is slow or fails is repeated in another partition, and the first to succeed counts.
   * A slow one is not given up, because the whole cluster may be slow. A surplus lease expires unused.
   */
  grant(
    timeoutMs: number,
    grantIn: (home: number) => Promise<LeaseRecordsRead | Refusal>,
  ): Promise<LeaseRecordsRead | Refusal> {
    const { backend, clock } = this.#ports;
    const deadlineAt = clock.monotonicMs() + timeoutMs;
    return new Promise((resolve, reject) => {
      let [left, pending] = [Math.min(attemptsMax, backend.partitions().length), 0];
      let failure: Refusal | undefined;
      const attempt = (isLocal: boolean): void => {
        const home = this.#next(isLocal);
        [left, pending] = [left - 1, pending + 1];
        let hasMovedOn = false;
        const moveOn = (): void => {
          this.#avoidedUntil.set(home, clock.monotonicMs() + avoidMs);
          if (!hasMovedOn && left > 0 && clock.monotonicMs() < deadlineAt) attempt(false);
          hasMovedOn = true;
        };
        const cancelTimer = clock.after(Math.ceil(timeoutMs / attemptsMax), moveOn);
        this.#grantsInFlight += 1;
        grantIn(home).then((result) => {
          cancelTimer();
          this.#grantsInFlight -= 1;
          pending -= 1;
          if (!isRefusal(result)) {
            left = 0;
            return resolve(result);
          }
          if (failure?.code !== 'outcome_unknown') failure = result;
          if (partitionFailures.has(result.code)) moveOn();
          if (pending === 0) resolve(failure);
        }, reject);
      };
      attempt(true);
    });
  }

  #next(isLocal: boolean): number {
    const { backend, clock } = this.#ports;
    const nowMs = clock.monotonicMs();
    const all = backend.partitions();
    const usable = all.filter((home) => (this.#avoidedUntil.get(home) ?? -Infinity) <= nowMs);
    const preferred = usable.filter((home) => backend.leads(home) === isLocal);
    const homes = [preferred, usable].find(({ length }) => length > 0) ?? all;
    const sharesTurn = isLocal && this.#grantsInFlight > 0 && this.#grantsInTurn < grantsPerTurnMax;
    if (!sharesTurn) this.#turn += 1;
    this.#grantsInTurn = sharesTurn ? this.#grantsInTurn + 1 : 1;
    return homes[this.#turn % homes.length] as number;
  }
}
