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
  readonly timeoutMs?: number;
}

const defaultIntervalMs = 2000;
const hiddenIntervalMs = 30_000;

/** Repeats `GET path`, one request at a time. Without a path it sends nothing. */
export function usePoll<T>(path: string | undefined, options: PollOptions = {}): Polled<T> {
  const [state, setState] = useState<Omit<Polled<T>, 'refresh'> & { readonly path?: string }>({});
  const refresh = useRef<() => void>(() => undefined);
  useEffect(() => {
    if (path === undefined) return undefined;
    const { intervalMs = defaultIntervalMs, whileHidden = false, ...limits } = options;
    let current = new AbortController();
    let timer: number | undefined;
    const cancel = (): void => {
      current.abort();
      clearTimeout(timer);
    };
    const poll = async (): Promise<void> => {
      cancel();
      const { signal } = (current = new AbortController());
      const result = await inTurn(() => requestJson<T>(path, { ...limits, signal })).then(
        (data) => ({ data, error: undefined, updatedAt: Date.now() }),
        (error: unknown) => ({ error: asError(error) }),
      );
      if (signal.aborted) return;
      setState((previous) => ({ ...(previous.path === path && previous), ...result, path }));
      const visibleMs = result.error === undefined ? intervalMs : defaultIntervalMs;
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
  }, [path]);
  return { ...(state.path === path && state), refresh: () => refresh.current() };
}

/** Of the browser's six connections to a node, this leaves one for a watch and two for what the user does. */
const pollsInFlightMax = 3;
let pollsInFlight = 0;
const waiting: (() => void)[] = [];

async function inTurn<T>(send: () => Promise<T>): Promise<T> {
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
