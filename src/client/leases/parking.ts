/**
 * Keeps a waiter from sending lock requests while another contender is known to be ahead of it.
 *
 * No wake-up is lost, because the waiter parks on the state of the shared copy and not on an event. It stays parked only
 * while the copy shows its key after another, and a watch omits no change of either. While the copy is not confirmed, as
 * when its node is frozen or one of its partitions is down, the waiter reads the holder's key instead. The waiters do
 * that together, so their reads share a few requests, and add little load to a cluster that is already slow.
 */
import { performance } from 'node:perf_hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import type { CallLimits } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { LockHolder } from '../options/leases.ts';
import type { LeaseConnection } from './connection.ts';
import type { LockFollower } from './idle-locks.ts';
import { leaseLimits } from './limits.ts';
import type { LockName } from './lock-names.ts';
import { holderIn, type QueueCopy } from './queue-watch.ts';
import { read } from './requests.ts';
import { pause } from './keyed-semaphore.ts';

export class Parking {
  readonly #connection: LeaseConnection;
  readonly #name: LockName;
  readonly #lease: string;
  readonly #follower: LockFollower;
  /** The latest holder that the copy or a read has shown. */
  #holder: LockHolder | undefined;

  /** Call `leave` when the wait for the lock ends. */
  constructor(connection: LeaseConnection, name: LockName, lease: string) {
    this.#connection = connection;
    this.#name = name;
    this.#lease = lease;
    this.#follower = connection.idleLocks.follow(name.prefix);
  }

  /** Resolves when the waiter must ask for the lock, at `untilMs`, or when `signal` aborts. Returns whether it waited. */
  async park(untilMs: number, signal: AbortSignal): Promise<boolean> {
    const { lockWaitMs, holderCheckMs } = leaseLimits;
    const unseenUntilMs = performance.now() + lockWaitMs;
    let checkAtMs = nextCheckAfter(performance.now() + holderCheckMs / 2);
    for (let hasWaited = false, wasSeen = false; ; hasWaited = true) {
      const nowMs = performance.now();
      const queue = signal.aborted || nowMs >= untilMs ? 'ask' : this.#follower.queue();
      if (queue === 'ask') return hasWaited;
      let wakeAtMs = checkAtMs;
      if (queue !== 'unknown') {
        const isSeen = queue.contenders.has(this.#lease);
        // A key that the copy lacks may be too new for it, unless the copy has shown it before.
        const isRemoved = !isSeen && (wasSeen || (queue.isConfirmed && nowMs >= unseenUntilMs));
        if (isRemoved || isBusy(queue, nowMs) || holderIn(queue)?.lease === this.#lease) return hasWaited;
        wasSeen = isSeen;
        if (queue.isConfirmed) {
          this.#holder = holderIn(queue);
          wakeAtMs = isSeen ? Infinity : unseenUntilMs;
        }
      }
      if (nowMs < wakeAtMs)
        await pause(Math.min(wakeAtMs, untilMs), signal, (wake) => (this.#follower.onChange = wake));
      else if (await this.#isBlocked(signal)) checkAtMs = nextCheckAfter(performance.now());
      else return true;
    }
  }

  leave(): void {
    this.#follower.leave();
  }

  /** Also true if the partition is unavailable, because a lock request would then fail too. */
  async #isBlocked(signal: AbortSignal): Promise<boolean> {
    const limits = this.#connection.limits({ signal });
    try {
      if (!(await this.#stillHolds(limits))) {
        const { path, prefix } = this.#name;
        const lock = await read<ResponseBody<'lock'>>(this.#connection.caller, path, { prefix, ...limits });
        this.#holder = lock.holder ?? undefined;
      }
      return this.#holder !== undefined && this.#holder.lease !== this.#lease;
    } catch (error) {
      return error instanceof FlotillaError && error.retryable;
    }
  }

  async #stillHolds(limits: CallLimits): Promise<boolean> {
    const holder = this.#holder;
    if (holder === undefined) return false;
    const key = Buffer.concat([this.#name.prefix, Buffer.from(holder.lease)]);
    return (await this.#connection.operations.get(key, {}, limits))?.revision === holder.token;
  }
}

/** On a lock that changes hands often, a request that is already open saves each hand-off a round trip. */
function isBusy({ releasedAtMs }: QueueCopy, nowMs: number): boolean {
  return nowMs - releasedAtMs[0] < leaseLimits.lockWaitMs;
}

/** All waiters check at the same times. */
function nextCheckAfter(atMs: number): number {
  return (Math.floor(atMs / leaseLimits.holderCheckMs) + 1) * leaseLimits.holderCheckMs;
}
