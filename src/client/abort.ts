/** Cancellation of calls through an `AbortSignal`. */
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
