import type { ClusterEvent } from '../api/types.ts';
import { Empty, Panel, Scroll, Status, type Tone } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { usePoll } from '../ui/use-poll.ts';

const tones: Readonly<Record<string, Tone>> = { node_down: 'bad', node_up: 'good', member: 'warn' };
const eventsMax = 100;

export function EventsPanel() {
  const { data, error } = usePoll<{ events: ClusterEvent[] }>('/v1/cluster/events', { intervalMs: 4000 });
  const events = data?.events.slice(0, eventsMax) ?? [];
  return (
    <Panel title="Recent events" class="events">
      {events.length === 0 ? (
        <Empty>{error?.message ?? (data ? 'No elections or moves yet.' : 'Loading…')}</Empty>
      ) : (
        <Scroll label="Recent events">
          <ol>
            {events.map(({ at, type, detail }) => (
              <li key={`${at} ${detail}`}>
                <Status tone={tones[type] ?? 'neutral'} />
                <span class="grow">{detail}</span>
                <small class="nowrap">
                  <RelativeTime at={at} />
                </small>
              </li>
            ))}
          </ol>
        </Scroll>
      )}
    </Panel>
  );
}
