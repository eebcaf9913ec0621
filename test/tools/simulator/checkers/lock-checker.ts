/**
 * Checks that the tokens of one lock are distinct and held in ascending order, that no ended lease is granted the lock,
 * and that a fenced counter loses no update. Times are virtual ms. A response may be delayed, so each one proves only
 * that something was true between its request and its arrival.
 */
import { Violation } from '../violation.ts';

export interface ObservedGrant {
  /** Names the contender. */
  readonly lease: string;
  readonly token: number;
  readonly sentAt: number;
  readonly receivedAt: number;
}

export class LockChecker {
  readonly #grants: ObservedGrant[] = [];
  /** By token: the latest time at or after which it is known to have held the lock. */
  readonly #heldAfter = new Map<number, number>();
  /** By lease: when it was first known to have ended. */
  readonly #endedBy = new Map<string, number>();
  /** The acknowledged values of the fenced counter. */
  readonly #counts = new Map<number, { readonly receivedAt: number }>();

  get grants(): number {
    return this.#grants.length;
  }

  granted(grant: ObservedGrant): void {
    const twin = this.#grants.find(({ token, lease }) => token === grant.token && lease !== grant.lease);
    if (twin !== undefined) fail(`the leases ${twin.lease} and ${grant.lease} were both granted token ${grant.token}`);
    this.#grants.push(grant);
    this.#held(grant.token, grant.sentAt);
  }

  leaseEnded(lease: string, now: number): void {
    if (!this.#endedBy.has(lease)) this.#endedBy.set(lease, now);
  }

  /** A holder has read the counter and written back `count`, one more, on the condition that it still held the lock. */
  counted({ token, count, sentAt, receivedAt }: Omit<ObservedGrant, 'lease'> & { readonly count: number }): void {
    if (this.#counts.has(count)) fail(`an update was lost: the fenced counter was raised to ${count} twice`);
    this.#counts.set(count, { receivedAt });
    this.#held(token, sentAt);
  }

  counterRead(count: number, sentAt: number): void {
    for (const [written, { receivedAt }] of this.#counts) {
      if (written > count && receivedAt < sentAt)
        fail(`an update was lost: the counter fell from ${written} to ${count}`);
    }
  }

  /** A token holds the lock only after every lower token has ceased to, and only while its lease lasts. */
  #held(heldToken: number, at: number): void {
    this.#heldAfter.set(heldToken, Math.max(at, this.#heldAfter.get(heldToken) ?? 0));
    for (const { lease, token, sentAt, receivedAt } of this.#grants) {
      const endedBy = this.#endedBy.get(lease) ?? Infinity;
      if (endedBy < sentAt) fail(`lease ${lease} was granted the lock after it had ended`);
      for (const [lower, heldAfter] of this.#heldAfter) {
        if (lower >= token) continue;
        if (endedBy < heldAfter)
          fail(`lease ${lease} ended while it waited for token ${lower}, but was granted the lock`);
        if (receivedAt < heldAfter) fail(`token ${lower} held the lock after token ${token} was granted`);
      }
    }
  }
}

function fail(detail: string): never {
  throw new Violation('locks', detail);
}
