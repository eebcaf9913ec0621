import { useEffect, useRef, useState } from 'preact/hooks';
import { asError } from '../../base/errors.ts';
import { requestJson } from '../api/http.ts';

export interface Polled<T> {
  /** The latest result. It stays while requests fail. */
  readonly data?: T;
  readonly error?: Error | undefined;
  /** When `data` arrived. */
  readonly updatedAt?: number;
  readonly refresh: () => void;
}

export interface PollOptions {
  readonly intervalMs?: number;
  /** Keeps polling slowly while the tab is hidden, instead of pausing. */
  readonly whileHidden?: boolean;
  /** The read can take long on a large store, so the pause after it grows with its duration. */
  readonly isCostly?: boolean;
}

const defaultIntervalMs = 2000;
const hiddenIntervalMs = 30_000;
/** The pause after a costly read, as a multiple of its duration. */
const costlyPauseFactor = 3;

/** Repeats `GET path`, one request at a time. Without a path it sends nothing. */
export function usePoll<T>(
  path: string | undefined,
  options: PollOptions & { readonly timeoutMs?: number } = {},
): Polled<T> {
  const limits = options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs };
  return useRepeated(path, (signal) => withPollLimit(() => requestJson<T>(path ?? '', { ...limits, signal })), options);
}

/** Repeats `read`, one call at a time. It starts again when `subject` changes, and does nothing without one. */
export function useRepeated<T>(
  subject: string | undefined,
  read: (signal: AbortSignal) => Promise<T>,
  options: PollOptions = {},
): Polled<T> {
  const [state, setState] = useState<Omit<Polled<T>, 'refresh'> & { readonly subject?: string }>({});
  const refresh = useRef<() => void>(() => undefined);
  useEffect(() => {
    if (subject === undefined) return undefined;
    const { intervalMs = defaultIntervalMs, whileHidden = false, isCostly = false } = options;
    let current = new AbortController();
    let timer: number | undefined;
    const cancel = (): void => {
      current.abort();
      clearTimeout(timer);
    };
    const poll = async (): Promise<void> => {
      cancel();
      const { signal } = (current = new AbortController());
      const startedAtMs = performance.now();
      const result = await read(signal).then(
        (data) => ({ data, error: undefined, updatedAt: Date.now() }),
        (error: unknown) => ({ error: asError(error) }),
      );
      if (signal.aborted) return;
      setState((previous) => ({ ...(previous.subject === subject && previous), ...result, subject }));
      const restMs = isCostly ? costlyPauseFactor * (performance.now() - startedAtMs) : 0;
      const visibleMs = Math.max(restMs, result.error === undefined ? intervalMs : defaultIntervalMs);
      if (!document.hidden || whileHidden) timer = setTimeout(start, document.hidden ? hiddenIntervalMs : visibleMs);
    };
    const start = (): void => void poll();
    const onVisibilityChange = (): void => (document.hidden ? undefined : start());
    document.addEventListener('visibilitychange', onVisibilityChange);
    refresh.current = start;
    start();
    return () => {
      cancel();
      refresh.current = () => undefined;
      document.removeEventListener('visibilitychange', onVisibilityChange);
    };
  }, [subject]);
  return { ...(state.subject === subject && state), refresh: () => refresh.current() };
}

/** Of the browser's six connections to a node, this leaves one for a watch and two for what the user does. */
const pollsInFlightMax = 3;
let pollsInFlight = 0;
const waiting: (() => void)[] = [];

export async function withPollLimit<T>(send: () => Promise<T>): Promise<T> {
  if (pollsInFlight < pollsInFlightMax) pollsInFlight += 1;
  else await new Promise<void>((resolve) => waiting.push(resolve));
  try {
    return await send();
  } finally {
    const next = waiting.shift();
    if (next === undefined) pollsInFlight -= 1;
    else next();
  }
}
