/** Lists the queues with their counts. */
import { useState } from 'preact/hooks';
import { useCluster } from '../cluster/cluster-state.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { queueHref, type QueueName } from '../route.ts';
import { Button, Empty, ErrorNote, PageHead, Panel, Table } from '../ui/parts.tsx';
import { useRepeated, type Polled } from '../ui/use-poll.ts';
import { formatWait, QueueState } from './queue-parts.tsx';
import { pathOf, readerOf, summaryOf, useQueueList, type QueueList, type QueueSummary } from './queues.ts';

const queuesPerPage = 20;
const intervalMs = 3000;
const columns = [
  'Queue',
  'State',
  ['Waiting', 'number'],
  ['Delayed', 'number wide'],
  ['Active', 'number wide'],
  ['Dead', 'number wide'],
  ['Oldest wait', 'number wide'],
  ['Workers', 'number wide'],
] as const;

export function QueuesView() {
  const [everywhere, setEverywhere] = useState(false);
  const list = useQueueList(everywhere ? 'everywhere' : 'quick');
  return (
    <>
      <PageHead title="Queues" />
      <div class="panel">
        <QueueTable list={list} />
        {list.data?.isPartial === true && (
          <div class="panel-foot row">
            <span class="muted grow">Large folders of other keys were skipped, and may hold more queues.</span>
            <Button kind="small" onClick={() => setEverywhere(true)}>
              Search all keys
            </Button>
          </div>
        )}
      </div>
    </>
  );
}

export function QueuesPanel({ list }: { readonly list: Polled<QueueList> }) {
  return (
    <Panel title="Queues">
      <QueueTable list={list} />
    </Panel>
  );
}

/** For a cluster's overview. It shows nothing without queues, and leaves a cluster in trouble alone. */
export function QueuesIfAny() {
  const { health } = useCluster();
  const list = useQueueList(health.tone === 'good' ? 'quick' : 'off');
  return list.data?.queues.length ? <QueuesPanel list={list} /> : null;
}

function QueueTable({ list }: { readonly list: Polled<QueueList> }) {
  const all = list.data?.queues ?? [];
  const [wantedPage, setPage] = useState(0);
  const pages = Math.max(1, Math.ceil(all.length / queuesPerPage));
  const page = Math.min(wantedPage, pages - 1);
  const shown = all.slice(page * queuesPerPage, (page + 1) * queuesPerPage);
  const summarize = (signal: AbortSignal) => Promise.all(shown.map((queue) => readerOf(queue, signal).then(summaryOf)));
  const summaries = useRepeated(JSON.stringify(shown), summarize, { intervalMs, isCostly: true });
  return (
    <>
      <ErrorNote error={list.error ?? summaries.error} />
      {shown.length > 0 && (
        <Table label="Queues" columns={columns}>
          {shown.map((queue, at) => (
            <QueueRow key={pathOf(queue)} queue={queue} summary={summaries.data?.[at]} />
          ))}
        </Table>
      )}
      {shown.length === 0 && list.error === undefined && (
        <Empty>{list.data ? 'No queue has jobs, workers or schedules.' : <Loading />}</Empty>
      )}
      {pages > 1 && (
        <div class="panel-foot row end">
          <span class="muted">
            Page {page + 1} of {pages}
          </span>
          <Button kind="small" busy={page === 0} onClick={() => setPage(page - 1)}>
            Previous page
          </Button>
          <Button kind="small" busy={page === pages - 1} onClick={() => setPage(page + 1)}>
            Next page
          </Button>
        </div>
      )}
    </>
  );
}

function QueueRow({ queue, summary }: { readonly queue: QueueName; readonly summary: QueueSummary | undefined }) {
  const count = (state: keyof QueueSummary['counts']) => summary && formatCount(summary.counts[state]);
  return (
    <tr>
      <th scope="row">
        <a href={queueHref(queue, summary?.counts.dead ? 'dead' : 'waiting')}>
          <KeyName name={pathOf(queue)} />
        </a>
      </th>
      <td>{summary ? <QueueState summary={summary} /> : <span class="muted">Counting…</span>}</td>
      <td class="number">{count('waiting')}</td>
      <td class="number wide">{count('delayed')}</td>
      <td class="number wide">{count('active')}</td>
      <td class="number wide">{count('dead')}</td>
      <td class="number wide">{summary && formatWait(summary)}</td>
      <td class="number wide">{summary && formatCount(summary.workers.length)}</td>
    </tr>
  );
}
