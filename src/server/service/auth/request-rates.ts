/**
 * Limits each token to the rate of its roles, on this node. A token bucket holds one second of operations. A larger
 * request needs a full bucket and leaves a debt, so that it is neither refused forever nor cheaper.
 */
import type { Quotas } from '../../../cluster/scheduler/quotas.ts';
import { idOf, type Policy } from '../../../cluster/map/policy.ts';
import type { Clock } from '../../../base/clock.ts';
import type { Principal } from '../access.ts';
import { refusal, type Refusal } from '../refusal.ts';

interface Bucket {
  /** Operations per second. */
  readonly rate: number;
  readonly role: string;
  balance: number;
  /** When `balance` was computed, on the monotonic clock. */
  atMs: number;
}

export class RequestRates {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #quotas: Quotas;
  #policy: Policy | undefined;
  /** By token id, for the tokens that have a rate. */
  #buckets = new Map<string, Bucket>();

  constructor(clock: Pick<Clock, 'monotonicMs'>, quotas: Quotas) {
    this.#clock = clock;
    this.#quotas = quotas;
  }

  /** Call it whenever the policy may have changed. A token with several rates gets the lowest. */
  update(policy: Policy | undefined): void {
    if (policy === undefined || policy === this.#policy) return;
    this.#policy = policy;
    const limited = policy.roles
      .flatMap(({ name, rate }) => (rate === undefined ? [] : { role: name, rate }))
      .sort((one, other) => one.rate - other.rate);
    const before = this.#buckets;
    this.#buckets = new Map();
    for (const token of policy.tokens) {
      const [id, limit] = [idOf(token), limited.find(({ role }) => token.roles.includes(role))];
      if (limit !== undefined) this.#buckets.set(id, { balance: Infinity, atMs: 0, ...before.get(id), ...limit });
    }
  }

  /** Takes `operations` from the caller's bucket, or refuses the request and takes nothing. */
  charge({ id }: Principal, operations: number): Refusal | undefined {
    const bucket = this.#buckets.size === 0 ? undefined : this.#buckets.get(id);
    if (bucket === undefined || !this.#quotas.areEnforced) return undefined;
    const { rate, role } = bucket;
    const nowMs = this.#clock.monotonicMs();
    bucket.balance = Math.min(rate, bucket.balance + ((nowMs - bucket.atMs) * rate) / 1000);
    bucket.atMs = nowMs;
    const cost = Math.max(1, operations);
    const missing = Math.min(cost, rate) - bucket.balance;
    if (missing <= 0) {
      bucket.balance -= cost;
      return undefined;
    }
    const retryAfterS = Math.ceil(missing / rate);
    const detail =
      `the role ${role} limits token ${id} to ${rate} operations per second on each node. ` +
      `Retry in ${retryAfterS} s, or ask an administrator for a higher rate.`;
    return { ...refusal('overloaded', this.#quotas.refuse('rate', detail)), retryAfterS };
  }
}
