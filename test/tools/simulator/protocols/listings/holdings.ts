/**
 * What a listing must show of leases whose state is certain. A live lease is listed exactly once, with its owner, its
 * keys and its lock. Nothing is listed of a lease whose revocation has been acknowledged.
 */
import { formatLeaseId, type Lease, type LeaseId } from '../../../../../src/server/service/leases/leases.ts';
import type { LockState } from '../../../../../src/server/service/locks/inspection.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';

/** A lease whose grant was acknowledged, and which cannot expire during a run. */
export interface Holding {
  readonly id: LeaseId;
  readonly owner: string;
  /** `ending` from the first attempt to revoke it until one is acknowledged. */
  state: 'live' | 'ending' | 'ended';
  /** The keys that were sent with the lease, and whether that was acknowledged. */
  readonly keys: Map<string, boolean>;
  /** A lock that it was granted, and for which no other lease contends. */
  lock?: { readonly name: string; readonly token: number };
}

/** `listed` has the leases of all pages. */
export function checkLeaseList(holdings: readonly Holding[], listed: readonly Lease[]): void {
  for (const holding of holdings) {
    const found = listed.filter(({ id }) => formatLeaseId(id) === formatLeaseId(holding.id));
    checkCount(holding, 'it is listed', found.length);
    const wrong = found.find(({ owner }) => owner !== holding.owner);
    if (wrong !== undefined) throw violation(holding, `it is listed with the owner "${wrong.owner}"`);
  }
}

/** `listed` has the locks of all pages. */
export function checkLockList(holdings: readonly Holding[], listed: readonly LockState[]): void {
  for (const holding of holdings) {
    const { lock, id } = holding;
    if (lock === undefined) continue;
    const found = listed.filter(({ name }) => name === lock.name);
    checkCount(holding, `its lock ${lock.name} is listed`, found.length);
    for (const { holder, waiters } of found) {
      if (holder?.token === lock.token && holder.lease === formatLeaseId(id) && waiters === 0) continue;
      throw violation(holding, `its lock is listed with ${JSON.stringify({ holder, waiters })}`);
    }
  }
}

/** `listed` is undefined if the lease was not found. */
export function checkKeyList(holding: Holding, listed: readonly Uint8Array[] | undefined): void {
  checkCount(holding, 'it is found', listed === undefined ? 0 : 1);
  if (listed === undefined || holding.state !== 'live') return;
  const keys = listed.map(textOf);
  const foreign = keys.find((key) => !holding.keys.has(key));
  if (foreign !== undefined) throw violation(holding, `it lists ${foreign}, which was never attached to it`);
  for (const [key, isAcknowledged] of holding.keys) {
    if (isAcknowledged) checkCount(holding, `its key ${key} is listed`, keys.filter((one) => one === key).length);
  }
}

/** `count` is how often a read has shown the lease, or something that exists exactly as long. */
export function checkCount(holding: Holding, what: string, count: number): void {
  const min = holding.state === 'live' ? 1 : 0;
  const max = holding.state === 'ended' ? 0 : 1;
  if (count < min || count > max) throw violation(holding, `${what} ${count} times`);
}

function violation({ id, state }: Holding, what: string): Violation {
  return new Violation('listings', `lease ${formatLeaseId(id)} is ${state}, but ${what}`);
}
