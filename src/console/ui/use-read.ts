import { useEffect, useMemo, useState } from 'preact/hooks';
import { asError } from '../../base/errors.ts';

export interface Read<T> {
  readonly data: T | undefined;
  readonly error: Error | undefined;
  readonly busy: boolean;
  readonly repeat: () => void;
  readonly stop: () => void;
}

/**
 * For a read that is too costly to poll. It runs when the view opens and on `repeat`, and is aborted when the view
 * closes. It may `show` partial results.
 */
export function useRead<T>(read: (signal: AbortSignal, show: (data: T) => void) => Promise<void>): Read<T> {
  const [data, setData] = useState<T>();
  const [outcome, setOutcome] = useState<{ readonly error?: Error }>();
  const [round, setRound] = useState(0);
  const lifetime = useMemo(() => new AbortController(), [round]);
  useEffect(() => {
    setOutcome(undefined);
    read(lifetime.signal, setData).then(
      () => setOutcome({}),
      (error: unknown) => lifetime.signal.aborted || setOutcome({ error: asError(error) }),
    );
    return () => lifetime.abort();
  }, [lifetime]);

  function stop(): void {
    lifetime.abort();
    setOutcome({});
  }

  return { data, error: outcome?.error, busy: outcome === undefined, repeat: () => setRound(round + 1), stop };
}
