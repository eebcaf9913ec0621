/** The `signal` of a lease or lock. */

/**
 * Returns a controller whose signal calls `checkClock` whenever its state is read.
 *
 * A timer alone is not enough. After the process was frozen or busy, the application's own timers and continuations run
 * before ours, and would see a signal that has not aborted yet.
 */
export function clockedController(checkClock: () => void): AbortController {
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
  return controller;
}
