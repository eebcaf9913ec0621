/** Cancellation of calls through an `AbortSignal`. */
import { clearTimeout, setTimeout } from '../base/real-timers.ts';
import type { FlotillaErrorDetails } from './flotilla-error.ts';

interface SharedListener {
  readonly handlers: Set<() => void>;
  readonly listener: () => void;
}

const listeners = new WeakMap<AbortSignal, SharedListener>();

/**
 * Calls `handler` when `signal` aborts, unless the returned function was called first or the signal has already aborted.
 *
 * All calls share one listener per signal, because Node warns about a leak from the eleventh. The last call removes it,
 * because Node never collects a signal of `AbortSignal.any` that has a listener.
 */
export function onAbort(signal: AbortSignal, handler: () => void): () => void {
  if (signal.aborted) return () => undefined;
  const { handlers, listener } = listeners.get(signal) ?? listenTo(signal);
  handlers.add(handler);
  return () => {
    // The argument check also accepts a stand-in for a signal that cannot remove listeners.
    if (!handlers.delete(handler) || handlers.size > 0 || !('removeEventListener' in signal)) return;
    listeners.delete(signal);
    signal.removeEventListener('abort', listener);
  };
}

/** Makes `stop` abort when `signal` does. It stops listening as soon as `stop` has aborted, for whatever reason. */
export function abortWith(signal: AbortSignal | null | undefined, stop: AbortController): void {
  if (signal === undefined || signal === null || stop.signal.aborted) return;
  const abort = (): void => stop.abort(signal.reason);
  if (signal.aborted) abort();
  else onAbort(stop.signal, onAbort(signal, abort));
}

/** For concurrent requests, whose first failure ends the call. The others then end too, and leave the caller's signal. */
export async function withOwnSignal<Limits extends { readonly signal?: AbortSignal | undefined }, Result>(
  limits: Limits,
  run: (limits: Limits) => Promise<Result>,
): Promise<Result> {
  if (limits.signal === undefined) return run(limits);
  const stop = new AbortController();
  abortWith(limits.signal, stop);
  try {
    return await run({ ...limits, signal: stop.signal });
  } finally {
    // Without a reason, each call would pay for the stack trace of a DOMException.
    stop.abort('The call has ended.');
  }
}

/** Waits for `ms`. Ends early on an abort, or when the function given to `onStart` is called. */
export function pause(ms: number, signal: AbortSignal | undefined, onStart?: (end: () => void) => void): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      stopListening?.();
      resolve();
    };
    const timer = ms === Infinity ? undefined : setTimeout(wake, Math.max(0, ms));
    const stopListening = signal && onAbort(signal, wake);
    onStart?.(wake);
  });
}

function listenTo(signal: AbortSignal): SharedListener {
  const handlers = new Set<() => void>();
  const listener = (): void => {
    listeners.delete(signal);
    for (const handler of handlers) handler();
  };
  const shared = { handlers, listener };
  listeners.set(signal, shared);
  signal.addEventListener('abort', listener, { once: true });
  return shared;
}

export function abortedRefusal(signal: AbortSignal): FlotillaErrorDetails {
  const cause: unknown = signal.reason;
  return { code: 'aborted', detail: 'The call was aborted.', outcome: 'not_applied', retryable: false, cause };
}
