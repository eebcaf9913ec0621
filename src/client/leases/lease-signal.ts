/** The `signal` of a lease or lock. */
import { AsyncResource } from 'node:async_hooks';

/**
 * Returns a controller whose signal calls `checkClock` whenever its state is read.
 *
 * A timer alone is not enough. After the process was frozen or busy, the application's own timers and continuations run
 * before ours, and would see a signal that has not aborted yet.
 *
 * Listeners run in the async context of this call. The abort may come from a timer that all leases share, or from
 * `close`, and they would otherwise see the `AsyncLocalStorage` of an unrelated caller, or none.
 */
export function clockedController(checkClock: () => void): AbortController {
  const context = new AsyncResource('FlotillaSignal');
  const controller = new AbortController();
  const { signal } = controller;
  for (const name of ['aborted', 'reason', 'throwIfAborted']) {
    Object.defineProperty(signal, name, {
      get(): unknown {
        checkClock();
        return Reflect.get(AbortSignal.prototype, name, signal);
      },
    });
  }
  return { signal, abort: (reason: unknown) => context.runInAsyncScope(() => controller.abort(reason)) };
}
