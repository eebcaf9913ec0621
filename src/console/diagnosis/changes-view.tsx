/** The changes of a key, or of the keys with a prefix, that the logs still hold. */
import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { errorCode, requestJson } from '../api/http.ts';
import { keyParameter, readEntry, writeEntry, type Write } from '../api/keys.ts';
import type { Changes, KeyChange } from '../api/types.ts';
import { formatBytes, formatCount, formatNames } from '../format.ts';
import { Breadcrumbs, KeyName, ValuePreview } from '../keys/entry-parts.tsx';
import { bytesOf, encodeUtf8, keyFromJson, type Key } from '../keys/key.ts';
import type { Bytes } from '../keys/value.ts';
import { useWriteGuard } from '../keys/write-guard.tsx';
import { changesHref, folderHref, keyHref } from '../route.ts';
import { ignoreSecondClick } from '../ui/dialog.tsx';
import { download } from '../ui/download.ts';
import { Button, Empty, ErrorNote, Note, PageHead, Panel } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { useRead } from '../ui/use-read.ts';
import { Caller, MissingNodes } from './callers.tsx';
import { ValueDiff } from './value-diff.tsx';

interface ChangesViewProps {
  readonly name: Key;
  readonly delimiter: Key;
  readonly isPrefix: boolean;
}

const firstChanges = 20;
const changesMax = 1000;
const searchTimeoutMs = 15_000;

export function ChangesView({ name, delimiter, isPrefix }: ChangesViewProps) {
  const [limit, setLimit] = useState(firstChanges);
  const query = `${keyParameter(isPrefix ? 'prefix' : 'key', name)}&limit=${limit}`;
  const { data, error, busy, repeat } = useRead<Changes>((signal, show) => search(query, signal).then(show));
  const { changes = [], more = false, horizons = [], missing = [] } = data ?? {};
  const isComplete = data !== undefined && !more && horizons.length === 0;
  const keys = useMemo(() => changes.map(keyFromJson), [data]);

  function showOlder(): void {
    setLimit(Math.min(changesMax, 4 * limit));
    repeat();
  }

  return (
    <>
      <PageHead title={<Breadcrumbs path={name} delimiter={delimiter} />}>
        <a class="button" href={isPrefix ? folderHref(name, { delimiter }) : keyHref(name, delimiter)}>
          {isPrefix ? 'List keys' : 'Current value'}
        </a>
      </PageHead>
      <Panel
        title="Changes"
        class="changes"
        summary={busy ? 'Searching the log…' : 'Newest first'}
        actions={
          <Button kind="small" busy={busy} onClick={repeat}>
            Refresh
          </Button>
        }
      >
        <ErrorNote error={error} />
        <MissingNodes missing={missing} />
        {data && changes.length === 0 && (
          <Empty>
            {emptyText(horizons)}{' '}
            {!isPrefix && !horizons.some(isUnread) && (
              <a href={changesHref(name, { delimiter, isPrefix: true })}>Search all keys that start with this name</a>
            )}
          </Empty>
        )}
        <ol onClickCapture={ignoreSecondClick}>
          {changes.map((change, index) => {
            const key = keyFromJson(change);
            const previous = changes[keys.indexOf(key, index + 1)];
            return (
              <li key={`${change.revision} ${change.type} ${key}`} class="padded stack">
                {isPrefix && (
                  <a href={changesHref(key, { delimiter })}>
                    <KeyName name={key} />
                  </a>
                )}
                <Change
                  key={previous?.revision}
                  change={change}
                  previous={previous}
                  newest={changes[keys.indexOf(key)] ?? change}
                  isComplete={isComplete}
                  onOutdated={repeat}
                />
              </li>
            );
          })}
        </ol>
        {more && (
          <p class="panel-foot row">
            <span class="muted">The log holds older changes.</span>
            {limit < changesMax && (
              <Button kind="small" busy={busy} onClick={showOlder}>
                Show older
              </Button>
            )}
          </p>
        )}
        {horizons.length > 0 && <Horizons horizons={horizons} />}
        {isComplete && <p class="panel-foot muted">There are no earlier changes.</p>}
      </Panel>
    </>
  );
}

function search(query: string, signal?: AbortSignal): Promise<Changes> {
  return requestJson(`/v1/cluster/changes?${query}`, { signal, timeoutMs: searchTimeoutMs });
}

/** The log may hold more than the search has seen. */
function isUnread({ reason }: Changes['horizons'][number]): boolean {
  return reason === 'unavailable' || reason === 'unread';
}

function emptyText(horizons: Changes['horizons']): string {
  if (horizons.some(isUnread)) return 'The changes could not be read.';
  return horizons.length === 0 ? 'No change was found.' : 'No change was found in what is left of the log.';
}

const formatTime = (at: string | number): string => new Date(at).toLocaleString();

/** A prefix can have a horizon in every partition, so those with the same cause share a line, with the latest time. */
function Horizons({ horizons }: Pick<Changes, 'horizons'>) {
  const lines = [...new Set(horizons.map(({ detail }) => detail))].map((detail) => {
    const alike = horizons.filter((horizon) => horizon.detail === detail);
    const ids = formatNames(alike.map(({ partition }) => String(partition)));
    const sinceMs = Math.max(...alike.map(({ since }) => (since === undefined ? Infinity : Date.parse(since))));
    return (
      <p key={detail}>
        <strong>Changes {sinceMs < Infinity && `before ${formatTime(sinceMs)} `}may be missing</strong> in{' '}
        {alike.length === 1 ? 'partition' : 'partitions'} {ids}. {detail}
      </p>
    );
  });
  return <Note tone="warn">{lines}</Note>;
}

interface ChangeProps {
  readonly change: KeyChange;
  readonly previous: KeyChange | undefined;
  /** The latest change to the same key in the list, which may be `change` itself. */
  readonly newest: KeyChange;
  /** The list has every change, so a key did not exist before its first one. */
  readonly isComplete: boolean;
  /** The key has a change that the list lacks. */
  readonly onOutdated: () => void;
}

const verbs = { put: 'Set', delete: 'Deleted', expire: 'Expired' };

function Change({ change, previous, newest, isComplete, onOutdated }: ChangeProps) {
  const { at, type, revision, size, contentType, caller } = change;
  const [after, setAfter] = useState(() => valueAfter(change));
  const [before, setBefore] = useState(() => (previous ? valueAfter(previous) : new Uint8Array()));
  const action = useAction();
  const restoring = useRestore({ change, newest, onOutdated });
  // The page renders again with every poll of the cluster, which must not repeat the comparison.
  const body = useMemo(() => {
    if (before === undefined || after === undefined) return undefined;
    if (previous !== undefined || isComplete) return <ValueDiff before={before} after={after} />;
    return (
      <>
        {type === 'put' && <ValuePreview label="Value" bytes={after} />}
        <small>The previous value is not in this list.</small>
      </>
    );
  }, [before, after, isComplete]);

  async function loadValues(): Promise<void> {
    if (after === undefined) setAfter(await fetchValue(change));
    if (before === undefined && previous) setBefore(await fetchValue(previous));
  }

  return (
    <>
      <div class="row">
        <strong>{verbs[type]}</strong>
        <time dateTime={at} title={at}>
          {formatTime(at)}
          {change.mayBeEarlier === true && ' or earlier'}
        </time>
        {type !== 'expire' && (
          <>
            by <Caller {...caller} />
          </>
        )}
        <small class="grow end">
          {[`Revision ${formatCount(revision)}`, size !== undefined && formatBytes(size), contentType]
            .filter(Boolean)
            .join(' · ')}
        </small>
        {body === undefined && (
          <Button kind="small" busy={action.busy} onClick={() => action.run(loadValues)}>
            Load the difference
          </Button>
        )}
        {type === 'put' && after && (
          <Button
            kind="small"
            label={`Download revision ${revision}`}
            onClick={() => download(after, `revision-${revision}`)}
          >
            Download
          </Button>
        )}
        {type === 'put' && change !== newest && restoring.button}
      </div>
      <ErrorNote error={action.error} />
      {restoring.outcome}
      {body}
    </>
  );
}

interface Restoring {
  readonly button: ComponentChildren;
  readonly outcome: ComponentChildren;
}

/** Writes a revision's value and content type back, on condition that the key is still as `newest` left it. */
function useRestore({ change, newest, onOutdated }: Pick<ChangeProps, 'change' | 'newest' | 'onOutdated'>): Restoring {
  const action = useAction();
  const guard = useWriteGuard();
  const [result, setResult] = useState<number | 'conflict'>();

  /** Resolves with the new revision, or with undefined if the user declines the write. */
  async function writeBack(): Promise<number | 'conflict' | undefined> {
    const key = keyFromJson(change);
    const bytes = valueAfter(change) ?? (await fetchValue(change));
    // A change has no ETag, so the condition comes from a read of the same revision.
    const current = await readEntry(key);
    if (current?.revision !== (newest.type === 'put' ? newest.revision : undefined)) return 'conflict';
    const { contentType = '' } = change;
    const expected = current?.etag ?? null;
    const write: Write = { key, bytes, contentType, expiry: { type: 'never' }, detachesLease: true, expected };
    if (!(await guard.allows(write, current))) return undefined;
    try {
      return (await writeEntry(write)).revision;
    } catch (error) {
      if (errorCode(error) !== 'precondition_failed') throw error;
      return 'conflict';
    }
  }

  async function restore(): Promise<void> {
    setResult(undefined);
    const written = await writeBack();
    setResult(written);
    if (written !== undefined) onOutdated();
  }

  const button = (
    <Button
      kind="small"
      label={`Restore revision ${change.revision}`}
      busy={action.busy}
      onClick={() => action.run(restore)}
    >
      Restore
    </Button>
  );
  const outcome = (
    <>
      <ErrorNote error={action.error} isWrite />
      {result === 'conflict' && (
        <Note tone="warn">
          Nothing was restored, because the key has changed. Check its newest change, and try again.
        </Note>
      )}
      {typeof result === 'number' && (
        <Note tone="good">Restored as revision {formatCount(result)}, without an expiry or a lease.</Note>
      )}
      {guard.dialog}
    </>
  );
  return { button, outcome };
}

/** Empty after a removal. Undefined if the node has omitted the value for its size. */
function valueAfter({ type, value, valueBase64 }: KeyChange): Bytes | undefined {
  if (type !== 'put') return new Uint8Array();
  if (value !== undefined) return encodeUtf8(value);
  return valueBase64 === undefined ? undefined : bytesOf(atob(valueBase64));
}

async function fetchValue(change: KeyChange): Promise<Bytes> {
  const { changes, horizons } = await search(`${keyParameter('key', keyFromJson(change))}&revision=${change.revision}`);
  const value = changes[0] && valueAfter(changes[0]);
  if (value !== undefined) return value;
  throw new Error(
    `Revision ${formatCount(change.revision)} cannot be read: ${horizons[0]?.detail ?? 'the log no longer holds it'}`,
  );
}
