import type { ResponseBody } from '../../api/schemas.ts';
import { withGroupName } from '../../topology/replication.ts';
import { NodeText } from '../cluster/node-link.tsx';
import { plural } from '../format.ts';
import { Empty, Note, Panel, Scroll, Status, type Tone } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { usePoll } from '../ui/use-poll.ts';
import { burstsOf, type Burst } from './bursts.ts';

const tones: Readonly<Record<string, Tone>> = { node_down: 'bad', node_up: 'good', member: 'warn' };
const rowsMax = 100;

/** With `node`, lists only the events that concern that node. */
export function EventsPanel({ node }: { readonly node?: string }) {
  const { data, error } = usePoll<ResponseBody<'clusterEvents'>>('/v1/cluster/events?limit=1000', { intervalMs: 4000 });
  const events = (data?.events ?? []).filter((event) => node === undefined || event.node === node);
  const bursts = burstsOf(events).slice(0, rowsMax);
  return (
    <Panel title="Recent events" class="events">
      {error && bursts.length > 0 && <Note tone="warn">Newer events may be missing. {error.message}</Note>}
      {bursts.length === 0 ? (
        <Empty>{error?.message ?? (data ? 'No elections or moves yet.' : 'Loading…')}</Empty>
      ) : (
        <Scroll label="Recent events">
          <ol>
            {bursts.map((burst) => (
              // Named by its oldest event, so that a growing burst stays expanded.
              <EventRow key={JSON.stringify(burst.at(-1))} burst={burst} />
            ))}
          </ol>
        </Scroll>
      )}
    </Panel>
  );
}

function EventRow({ burst }: { readonly burst: Burst }) {
  const [{ at, type, detail }] = burst;
  return (
    <li>
      <Status tone={tones[type] ?? 'neutral'} />
      {burst.length === 1 ? (
        <span class="grow">
          <NodeText text={withGroupName(detail)} />
        </span>
      ) : (
        <details class="grow">
          <summary>{plural(burst.length, type)}</summary>
          {burst.map((event) => (
            <p key={event.detail} class="muted">
              <NodeText text={withGroupName(event.detail)} />
            </p>
          ))}
        </details>
      )}
      <small class="nowrap">
        <RelativeTime at={at} />
      </small>
    </li>
  );
}
