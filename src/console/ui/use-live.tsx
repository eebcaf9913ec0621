import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { LiveQuery, type LiveMode, type LiveSource, type LiveState } from '../api/live-query.ts';
import { Status, type Tone } from './parts.tsx';

export interface Live<T> extends LiveState<T> {
  readonly refresh: () => Promise<void>;
}

/** Follows `source` for as long as the component is mounted. To follow another, give the component another `key`. */
export function useLive<T>(source: () => LiveSource<T>): Live<T> {
  const [state, setState] = useState<LiveState<T>>({ mode: 'connecting' });
  const query = useRef<LiveQuery<T> | undefined>(undefined);
  useLayoutEffect(() => {
    query.current = new LiveQuery(source(), setState);
    return () => query.current?.stop();
  }, []);
  return { ...state, refresh: async () => query.current?.refresh() };
}

const modes: Record<LiveMode, readonly [Tone, string]> = {
  connecting: ['neutral', 'Connecting'],
  live: ['good', 'Live'],
  polling: ['good', 'Polling'],
  reconnecting: ['warn', 'Reconnecting'],
  paused: ['neutral', 'Paused'],
};

export function LiveStatus({ live }: { readonly live: LiveState<unknown> }) {
  const [tone, label] = modes[live.mode];
  return (
    <span class="live">
      <Status tone={tone}>{label}</Status>
      {live.reason !== undefined && <small> {live.reason}</small>}
    </span>
  );
}
