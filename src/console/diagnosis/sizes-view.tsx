/** The largest folders and keys under a prefix. */
import { requestJson } from '../api/http.ts';
import type { ListQuery } from '../api/keys.ts';
import type { Sizes } from '../api/types.ts';
import { formatBytes, formatCount, formatShare, plural } from '../format.ts';
import { Breadcrumbs, KeyName } from '../keys/entry-parts.tsx';
import { folderOf, keyAfter, keyOrPrefixFromJson } from '../keys/key.ts';
import { folderHref, keyHref, sizesHref } from '../route.ts';
import { Button, ErrorNote, Note, PageHead, Panel, Table } from '../ui/parts.tsx';
import { useRead } from '../ui/use-read.ts';
import { CallerShares, MissingNodes } from './callers.tsx';

type SizesQuery = Pick<ListQuery, 'prefix' | 'delimiter'>;

interface Measurement extends Omit<Sizes, 'cursor'> {
  readonly isComplete: boolean;
}

const entriesMax = 100;
/** Sizes are needed most when the cluster is slow. */
const pageTimeoutMs = 20_000;
const unmeasured: Measurement = { keys: 0, bytes: 0, entries: [], missing: [], isComplete: false };
const columns = [
  'Name',
  ['Size', 'number'],
  ['Share', 'number'],
  ['Keys', 'number'],
  ['Written/s', 'number'],
  'Writers in the last minute',
] as const;

export function SizesView(query: SizesQuery) {
  const { prefix, delimiter } = query;
  const read = useRead<Measurement>((signal, show) => measure(query, signal, show));
  const { keys, bytes, entries, missing, isComplete } = read.data ?? unmeasured;
  const rest = (name: 'keys' | 'bytes', all: number): number =>
    entries.reduce((left, entry) => left - entry[name], all);
  return (
    <>
      <PageHead title={<Breadcrumbs path={prefix} delimiter={delimiter} />}>
        <a class="button" href={folderHref(prefix, { delimiter })}>
          List keys
        </a>
      </PageHead>
      <Panel
        title="Sizes"
        class="ranking sizes"
        summary={<span role="status">{summaryOf(read.data ?? unmeasured, read.busy)}</span>}
        actions={
          <Button kind="small" onClick={read.busy ? read.stop : read.repeat}>
            {read.busy ? 'Stop' : 'Measure again'}
          </Button>
        }
      >
        <ErrorNote error={read.error} />
        <MissingNodes missing={missing} />
        {!read.busy && !isComplete && keys > 0 && (
          <Note tone="warn">The measurement is incomplete, so larger folders may be missing.</Note>
        )}
        {entries.length > 0 && (
          <Table label="Sizes" columns={columns}>
            {entries.map((entry, index) => (
              <SizeRow key={index} {...query} entry={entry} share={entry.bytes / bytes} />
            ))}
          </Table>
        )}
        <p class="panel-foot muted">
          {rest('keys', keys) > 0 &&
            `Not listed: ${formatBytes(rest('bytes', bytes))} in ${plural(rest('keys', keys), 'key')}. `}
          A size counts the keys and values of one replica.
        </p>
      </Panel>
    </>
  );
}

/** Only a complete measurement can say that there are no keys. */
function summaryOf({ keys, bytes, isComplete }: Measurement, isBusy: boolean): string {
  const total = `${formatBytes(bytes)} in ${plural(keys, 'key')}`;
  if (isComplete) return total;
  if (keys === 0) return isBusy ? 'Measuring…' : 'Not measured';
  return isBusy ? `Measuring… ${total} so far` : `At least ${total}`;
}

async function measure(
  { prefix, delimiter }: SizesQuery,
  signal: AbortSignal,
  show: (sum: Measurement) => void,
): Promise<void> {
  const query = new URLSearchParams({
    prefixBase64: btoa(prefix),
    delimiterBase64: btoa(delimiter),
    limit: String(entriesMax),
  });
  let sum = unmeasured;
  show(sum);
  while (!sum.isComplete) {
    const step = await requestJson<Sizes>(`/v1/cluster/sizes?${query.toString()}`, {
      signal,
      timeoutMs: pageTimeoutMs,
    });
    sum = {
      keys: sum.keys + step.keys,
      missing: [...new Set([...sum.missing, ...step.missing])],
      bytes: sum.bytes + step.bytes,
      entries: [...sum.entries, ...step.entries].sort((one, other) => other.bytes - one.bytes).slice(0, entriesMax),
      isComplete: step.cursor === undefined,
    };
    show(sum);
    query.set('cursor', step.cursor ?? '');
  }
}

interface SizeRowProps extends SizesQuery {
  readonly entry: Sizes['entries'][number];
  readonly share: number;
}

function SizeRow({ prefix, delimiter, entry, share }: SizeRowProps) {
  const { key, isPrefix } = keyOrPrefixFromJson(entry);
  return (
    <tr>
      <th scope="row">
        <a class={isPrefix ? 'entry folder' : 'entry'} href={(isPrefix ? sizesHref : keyHref)(key, delimiter)}>
          <KeyName name={keyAfter(key, folderOf(prefix, delimiter)) || key} />
        </a>
      </th>
      <td class="number">{formatBytes(entry.bytes)}</td>
      <td class="number">
        {formatShare(share)} <progress value={share} aria-hidden="true" />
      </td>
      <td class="number">{formatCount(entry.keys)}</td>
      <td class="number">{entry.writtenBytesPerSecond === 0 ? '–' : formatBytes(entry.writtenBytesPerSecond)}</td>
      <td>
        <CallerShares callers={entry.writers} />
      </td>
    </tr>
  );
}
