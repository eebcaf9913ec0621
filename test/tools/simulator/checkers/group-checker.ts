/**
 * The model of a group of keys that one client writes with one transaction at a time. A transaction puts keys with or
 * without a TTL or the group's lease, and deletes others.
 *
 * A read sees a state between the last one that was acknowledged before it was sent and the last one that was sent. An
 * atomic read sees the same state for all keys. A key vanishes only after its TTL or lease may have ended.
 */
import { Violation } from '../violation.ts';

export type Lifetime = 'permanent' | 'ttl' | 'lease';

export interface GroupPut {
  readonly value: string;
  readonly lifetime: Lifetime;
  /** With a TTL, the true time before which the key must not expire. */
  readonly expiresAfter?: number;
  /** Known once the transaction is acknowledged. */
  revision?: number;
}

export interface FoundKey {
  readonly value: string;
  readonly revision: number;
  readonly hasTtl: boolean;
}

export interface GroupRead {
  readonly isAtomic: boolean;
  readonly found: ReadonlyMap<string, FoundKey>;
  /** The time at which the response arrived, plus the allowance for clock drift. */
  readonly latestAt: number;
}

type State = ReadonlyMap<string, GroupPut | undefined>;

export class GroupChecker {
  readonly keys: readonly string[];
  /** The true time before which the lease must not end. */
  leaseEndsAfter = Infinity;
  isRevoked = false;
  /** Only the last may be unacknowledged. */
  readonly #states: State[] = [new Map()];
  #acknowledged = 0;

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }

  /** An undefined put is a delete. After an unknown outcome, nothing more may be sent. */
  sent(writes: State): void {
    this.#states.push(new Map([...(this.#states.at(-1) ?? []), ...writes]));
  }

  committed(): void {
    this.#acknowledged += 1;
  }

  notApplied(): void {
    this.#states.pop();
  }

  /** Call it when a read is sent. The returned function checks the response, and throws a Violation. */
  beginRead(): (read: GroupRead) => void {
    const [first, wasRevoked] = [this.#acknowledged, this.isRevoked];
    return ({ isAtomic, found, latestAt }) => {
      const fits = (state: State, key: string): boolean => {
        const [put, seen] = [state.get(key), found.get(key)];
        if (put === undefined) return seen === undefined;
        const isLeased = put.lifetime === 'lease';
        if (seen === undefined) return latestAt >= (isLeased ? this.leaseEndsAfter : (put.expiresAfter ?? Infinity));
        const isSameWrite = seen.value === put.value && seen.revision === (put.revision ?? seen.revision);
        return isSameWrite && seen.hasTtl === (put.lifetime === 'ttl') && !(isLeased && wasRevoked);
      };
      const states = this.#states.slice(first);
      const isPossible = isAtomic
        ? states.some((state) => this.keys.every((key) => fits(state, key)))
        : this.keys.every((key) => states.some((state) => fits(state, key)));
      if (isPossible) return;
      const read = `${isAtomic ? 'an atomic read' : 'a scan'} found ${describe(found)}`;
      const revoked = wasRevoked ? ', and the lease was revoked' : '';
      throw new Violation('transactions', `${read}, but the keys are ${states.map(describe).join(' or ')}${revoked}`);
    };
  }
}

function describe(keys: ReadonlyMap<string, unknown>): string {
  return JSON.stringify(Object.fromEntries(keys));
}
