/** Cancellation of calls through an `AbortSignal`. */
import type { FlotillaErrorDetails } from './flotilla-error.ts';

const handlers = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls `handler` when `signal` aborts, unless the returned function was called first. All calls share one listener per
 * signal, because Node warns about a leak from the eleventh.
 */
export function onAbort(signal: AbortSignal, handler: () => void): () => void {
  const waiting = handlers.get(signal) ?? listenTo(signal);
  waiting.add(handler);
  return () => void waiting.delete(handler);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const waiting = new Set<() => void>();
  handlers.set(signal, waiting);
  signal.addEventListener('abort', () => waiting.forEach((handler) => handler()), { once: true });
  return waiting;
}

export function abortedRefusal(signal: AbortSignal): FlotillaErrorDetails {
  const cause: unknown = signal.reason;
  return { code: 'aborted', detail: 'The call was aborted.', outcome: 'not_applied', retryable: false, cause };
}
