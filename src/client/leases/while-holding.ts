/** Runs the function of `withLock`, and reports success only if the lock lasted for as long as the function needed it. */
import { performance } from 'node:perf_hooks';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import type { Contender } from './contender.ts';
import { leaseLimits } from './limits.ts';
import { contenders, type Lock, type LockWork } from './lock.ts';
import { pause } from './keyed-semaphore.ts';

/** A function that releases the lock itself declares that the rest of its work needs none. */
export async function whileHolding<Result>(lock: Lock, work: LockWork<Result>): Promise<Result> {
  const { lease } = contenders.get(lock) as Contender;
  // Once the store is closing, the lock's signal has aborted with `closed`, and no longer shows a loss.
  let heldUntilMs = Infinity;
  let resumeClose = (): void => undefined;
  lease.beforeClose = async () => {
    heldUntilMs = lease.lostAtMs;
    await pause(performance.now() + leaseLimits.workOnCloseMs, undefined, (wake) => (resumeClose = wake));
    heldUntilMs = -Infinity;
  };
  let result: Result;
  try {
    lock.signal.throwIfAborted();
    result = await work(lock);
    const reason: unknown = lock.signal.reason;
    if (hasCode(reason, 'lock_lost')) throw overlapped(reason.detail, reason);
    if (performance.now() >= heldUntilMs) {
      throw overlapped(`Lock ${JSON.stringify(lock.name)} was lost, because the store was closed.`, reason);
    }
  } catch (error) {
    resumeClose();
    await lock[Symbol.asyncDispose]();
    throw error;
  }
  resumeClose();
  await releaseAfterWork(lock);
  return result;
}

/** Fails only with `lock_lost`, if the lock was broken too recently for its signal to show it. */
export async function releaseAfterWork(lock: Lock): Promise<void> {
  await lock[Symbol.asyncDispose]();
  if (contenders.get(lock)?.wasBroken !== true) return;
  throw overlapped(`Lock ${JSON.stringify(lock.name)} was lost. Its lease was revoked, or its key was deleted.`);
}

function overlapped(why: string, cause?: unknown): FlotillaError {
  const detail = `The work finished, but may have overlapped with another holder. ${why}`;
  return new FlotillaError({ code: 'lock_lost', detail, outcome: 'unknown', retryable: false, cause });
}
