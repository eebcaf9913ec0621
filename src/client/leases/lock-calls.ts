/** Taking and inspecting locks. */
import { performance } from 'node:perf_hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { optionCheckers } from '../arguments/arguments.ts';
import { closedRefusal } from '../calls/responses.ts';
import type { LeaseConnection } from './connection.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { CallOptions } from '../options.ts';
import { Contender } from './contender.ts';
import { leaseLimits } from './limits.ts';
import { lockNameOf, lockNamespaceOf } from './lock-names.ts';
import { Lock } from './lock.ts';
import { namingGrant } from './missing-grant.ts';
import type { ListLocksOptions, LockInfo, LockOptions, TryLockOptions } from '../options/leases.ts';
import { list, read } from './requests.ts';

type LockBody = ResponseBody<'lock'>;
type ListedLock = ResponseBody<'locks'>['locks'][number];

/** Available as `store.locks`. */
export class LockCalls {
  readonly #connection: LeaseConnection;
  readonly #keys: KeySpace;

  /** Use `connect`. */
  constructor(connection: LeaseConnection, keys: KeySpace) {
    this.#connection = connection;
    this.#keys = keys;
  }

  /**
   * Returns the holder, if any, and the number of waiters.
   *
   * @example
   * ```ts
   * const lock = await store.lock('report', { value: 'worker-1' });
   * const { holder, waiters } = await store.locks.get('report');
   * console.log(holder?.value, waiters); // => worker-1 0
   * await lock.release();
   * ```
   */
  async get(name: string, options: CallOptions = {}): Promise<LockInfo> {
    optionCheckers.getLock.check(options);
    const { path, prefix } = lockNameOf(name, this.#keys);
    const routed = { prefix, ...this.#connection.limits(options) };
    const body = await read<LockBody>(this.#connection.caller, path, routed).catch((error: unknown) => {
      throw namingGrant(error, 'read', prefix);
    });
    return infoOf(name, body);
  }

  /**
   * Lists the locks that are held. `timeoutMs` applies to each page.
   *
   * @example
   * ```ts
   * const lock = await store.lock('shard/1', { value: 'worker-1' });
   * const locks = await store.locks.list({ prefix: 'shard/' });
   * for (const { name, holder } of locks) console.log(name, holder?.value); // => shard/1 worker-1
   * await lock.release();
   * ```
   */
  async list(options: ListLocksOptions = {}): Promise<LockInfo[]> {
    optionCheckers.listLocks.check(options);
    const namespace = lockNamespaceOf(this.#keys);
    const prefix = namespace + (options.prefix ?? '');
    const query = new URLSearchParams(prefix === '' ? {} : { prefix });
    const limits = this.#connection.limits(options);
    const locks = await list<ListedLock>(this.#connection.caller, 'locks', limits, query).catch((error: unknown) => {
      throw namingGrant(error, 'read', `locks/{${prefix}`);
    });
    return locks.flatMap((lock) => {
      const name = lock.name.slice(namespace.length);
      return name === '' ? [] : infoOf(name, lock);
    });
  }
}

function infoOf(name: string, { holder, waiters }: LockBody): LockInfo {
  if (holder === null) return { name, holder: undefined, waiters };
  return { name, holder: { token: holder.token, value: holder.value, lease: holder.lease }, waiters };
}

/** Waits for a lock. Each request has the store's timeout. */
export async function waitForLock(
  connection: LeaseConnection,
  keys: KeySpace,
  name: string,
  { timeoutMs: waitMs = Infinity, ...options }: LockOptions,
): Promise<Lock> {
  const lock = await takeLock(connection, keys, name, options, waitMs);
  if (lock !== undefined) {
    if (!connection.caller.openCalls.isFinishingWrites) return lock;
    // The store is about to revoke the lock's lease, so work that started now would be cut off.
    await lock[Symbol.asyncDispose]();
    throw new FlotillaError(closedRefusal);
  }
  const detail = `Lock ${JSON.stringify(name)} is ${waitMs === 0 ? 'held' : `still held after ${waitMs} ms`}.`;
  throw new FlotillaError({ code: 'lock_held', detail, outcome: 'not_applied', retryable: true, status: 409 });
}

export async function takeLock(
  connection: LeaseConnection,
  keys: KeySpace,
  name: string,
  options: TryLockOptions,
  waitMs: number,
): Promise<Lock | undefined> {
  const untilMs = performance.now() + waitMs;
  // Only `tryLock` passes a timeout. It covers the wait for a slot and all requests.
  const deadlineAtMs = typeof options.timeoutMs === 'number' ? untilMs + options.timeoutMs : undefined;
  const limits = { ...connection.limits(options), deadlineAtMs };
  const lockName = lockNameOf(name, keys);
  const { starts } = connection.waitingLines;
  const partition = String(connection.caller.routing.leaders.partitionOf(lockName.prefix));
  // A `tryLock` with an explicit timeout keeps half of it for its requests.
  const triesByMs = limits.defaultTimeout === true ? Infinity : untilMs + limits.timeoutMs / 2;
  // A contender that has no slot when its wait ends still tries once.
  const freeSlot = await starts.take(partition, waitMs > 0 ? untilMs : triesByMs, limits.signal);
  const onStarted = (): void => freeSlot?.();
  try {
    for (;;) {
      const contender = await Contender.create(connection, lockName, options.ttl, limits).catch((error: unknown) => {
        // If the partition is unavailable, the contenders must not each find that out in turn. Admitting all of them
        // would flood a cluster that was only slow, so their number grows with each failure.
        if (!hasCode(error, 'aborted')) starts.admit(partition, leaseLimits.concurrentStartsMax);
        throw error;
      });
      try {
        const grant = await contender.acquire(options.value, { untilMs, onStarted }, limits);
        return grant && new Lock(connection, keys, contender, grant);
      } catch (error) {
        // A spare lease may have been revoked to break the lock that last used it. That must not fail this lock.
        if (contender.hasUnconfirmedLease && hasCode(error, 'lease_lost')) continue;
        throw namingGrant(error, 'read and write', lockName.prefix);
      }
    }
  } finally {
    onStarted();
  }
}
