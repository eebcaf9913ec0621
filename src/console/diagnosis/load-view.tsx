/** The busiest callers, keys and ranges of the whole cluster. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Top } from '../api/types.ts';
import { formatBytes, formatCount, formatDuration, formatNumber, plural } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText, keyLabel, keyOrPrefixFromJson, slash, type Key } from '../keys/key.ts';
import { folderHref, keyHref, loadHref } from '../route.ts';
import {
  Button,
  Check,
  Empty,
  ErrorNote,
  Facts,
  Field,
  Form,
  Note,
  PageHead,
  Panel,
  Select,
  Table,
} from '../ui/parts.tsx';
import { usePoll } from '../ui/use-poll.ts';
import { Caller, CallerShares, MissingNodes } from './callers.tsx';

/** An empty field matches everything. */
interface LoadFilter {
  readonly prefix: Key;
  readonly caller: string;
}

const sorts = Object.entries({
  cost: 'Cost',
  calls: 'Calls',
  read: 'Bytes read',
  written: 'Bytes written',
  refusals: 'Refusals',
});
const periods = Object.entries({ '10s': 'Last 10 s', '30s': 'Last 30 s', '60s': 'Last 60 s' });
const limits = ['10', '30', '100'].map((limit) => [limit, limit] as const);

export function LoadView({ prefix, caller }: LoadFilter) {
  const [sort, setSort] = useState('cost');
  const [last, setLast] = useState('10s');
  const [limit, setLimit] = useState('10');
  const query = new URLSearchParams({ sort, last, limit });
  if (prefix !== '') query.set('prefixBase64', btoa(prefix));
  if (caller !== '') query.set('caller', caller);
  const path = `/v1/cluster/top?${query.toString()}`;
  return (
    <>
      <PageHead title="Load" />
      <div class="row load-controls">
        <FilterForm prefix={prefix} caller={caller} />
        <Select label="Sort by" value={sort} options={sorts} onSelect={setSort} />
        <Select label="Period" value={last} options={periods} onSelect={setLast} />
        <Select label="Rows" value={limit} options={limits} onSelect={setLimit} />
      </div>
      <Report key={path} path={path} />
    </>
  );
}

function FilterForm({ prefix, caller }: LoadFilter) {
  const [typed, setTyped] = useState<{ readonly prefix?: string; readonly caller?: string }>({});
  useLayoutEffect(() => setTyped({}), [prefix, caller]);
  const wantedPrefix = typed.prefix === undefined ? prefix : keyFromText(typed.prefix);
  return (
    <Form class="grow" onSubmit={() => location.assign(loadHref(wantedPrefix, typed.caller ?? caller))}>
      <div class="row">
        <Field
          label="Key prefix"
          placeholder="All keys"
          value={typed.prefix ?? keyLabel(prefix)}
          onText={(text) => setTyped({ ...typed, prefix: text })}
        />
        <Field
          label="Caller"
          placeholder="Token, address or client"
          value={typed.caller ?? caller}
          onText={(text) => setTyped({ ...typed, caller: text })}
        />
        <Button type="submit">Filter</Button>
        {(prefix !== '' || caller !== '') && (
          <a class="button" href={loadHref('' as Key)}>
            Clear
          </a>
        )}
      </div>
    </Form>
  );
}

const figures = [
  { title: 'Cost/s', field: 'costPerSecond', format: formatNumber },
  { title: 'Calls/s', field: 'callsPerSecond', format: formatNumber },
  { title: 'Read/s', field: 'readBytesPerSecond', format: formatBytes },
  { title: 'Written/s', field: 'writtenBytesPerSecond', format: formatBytes },
  { title: 'Refusals/s', field: 'refusalsPerSecond', format: formatNumber },
  { title: 'Watches', field: 'watches', format: formatCount },
] as const;

function Report({ path }: { readonly path: string }) {
  const [paused, setPaused] = useState<Top>();
  const { data, error } = usePoll<Top>(paused ? undefined : path);
  const top = paused ?? data;
  if (top === undefined) return error ? <ErrorNote error={error} /> : <Empty>Loading…</Empty>;
  return (
    <>
      {error && <Note tone="warn">These figures are outdated. {error.message}</Note>}
      <MissingNodes missing={top.missing} />
      <Panel
        title="Total"
        summary={`Over the last ${formatDuration(top.lastMs)}${top.sampled ? ', estimated from a sample' : ''}. A small put costs 1.`}
        actions={
          <Check checked={paused !== undefined} onToggle={(isOn) => setPaused(isOn ? top : undefined)}>
            Pause
          </Check>
        }
      >
        <div class="padded totals">
          <Facts
            rows={Object.fromEntries(figures.map(({ title, field, format }) => [title, format(top.total[field])]))}
          />
        </div>
      </Panel>
      <Ranking title="Callers" columns={['Token, address and client']} rows={top.callers} />
      <Ranking title="Keys" columns={['Key', 'Callers']} rows={top.keys} />
      <Ranking title="Ranges" columns={['Prefix', 'Callers']} rows={top.ranges} />
      <Ranking title="Watches" columns={['Key or prefix', 'Callers']} rows={top.watches} />
    </>
  );
}

interface RankingProps {
  readonly title: string;
  /** The columns before the figures. */
  readonly columns: readonly string[];
  readonly rows: Top['callers'] | Top['keys'];
}

function Ranking({ title, columns, rows }: RankingProps) {
  const figureColumns = figures.map((figure) => [figure.title, 'number'] as const);
  return (
    <Panel title={title} class="ranking">
      {rows.length === 0 ? (
        <Empty>None</Empty>
      ) : (
        <Table label={title} columns={[...columns, ['Mostly', 'operation'], ...figureColumns]}>
          {rows.map((row, index) => (
            <tr key={index}>
              <th scope="row">{'callers' in row ? <BrowserLink row={row} /> : <Caller {...row} />}</th>
              {'callers' in row && (
                <td>
                  <CallerShares callers={row.callers} />
                </td>
              )}
              <td>
                {row.operation}{' '}
                {row.transactionKeysMax !== undefined && (
                  <small class="nowrap" title="The widest transaction">
                    ≤ {plural(row.transactionKeysMax, 'key')}
                  </small>
                )}
              </td>
              {figures.map(({ field, format }) => (
                <td key={field} class="number">
                  {row[field] === 0 ? <span class="muted">–</span> : format(row[field])}
                </td>
              ))}
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  );
}

function BrowserLink({ row }: { readonly row: Top['keys'][number] }) {
  const { key, isPrefix } = keyOrPrefixFromJson(row);
  return (
    <a
      class={isPrefix ? 'entry folder' : 'entry'}
      href={isPrefix ? folderHref(key, { delimiter: slash }) : keyHref(key)}
    >
      {key === '' ? <em>All keys</em> : <KeyName name={key} />}
    </a>
  );
}
