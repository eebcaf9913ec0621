/** Replaces `base/real-timers.ts` in tests of the sources, so that `vi.useFakeTimers` controls the client. */
export { setTimeout as sleep } from 'node:timers/promises';

type Name = 'setTimeout' | 'clearTimeout' | 'setInterval' | 'clearInterval' | 'setImmediate';

function current(name: Name) {
  return (...parameters: unknown[]): unknown => Reflect.apply(globalThis[name], globalThis, parameters);
}

export const setTimeout = current('setTimeout');
export const clearTimeout = current('clearTimeout');
export const setInterval = current('setInterval');
export const clearInterval = current('clearInterval');
export const setImmediate = current('setImmediate');
