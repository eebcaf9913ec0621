/** Gets and sets a key without leaving the overview. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { errorCode } from '../api/http.ts';
import { readEntry, writeEntry, type Entry, type Expiry, type Write } from '../api/keys.ts';
import { DeleteDialog } from '../keys/delete-dialog.tsx';
import { EntryFacts, KeyName, ValuePreview } from '../keys/entry-parts.tsx';
import { useWriteGuard, type WriteGuard } from '../keys/write-guard.tsx';
import { checkEncodable, encodeUtf8, keyFromText, keyLabel, type Key } from '../keys/key.ts';
import { EntryProblem, useEntry } from '../keys/use-entry.tsx';
import { defaultContentType } from '../keys/value.ts';
import { keyHref } from '../route.ts';
import { checkGrant, covers, useAccess } from '../session/access.ts';
import { Button, ErrorNote, Field, Form, Panel } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { LiveStatus } from '../ui/use-live.tsx';

interface Outcome {
  readonly key: Key;
  readonly message: string;
  /** Differs for each action, so that each one reads the key again. */
  readonly number: number;
}

/** The version of a key that the panel shows: `null` if it is absent, and undefined if the panel shows none. */
type Shown = Entry | null | undefined;

export function QuickPanel() {
  const access = useAccess();
  const { read, write } = access;
  const [name, setName] = useState('');
  const [value, setValue] = useState('');
  const [ttl, setTtl] = useState('');
  const [outcome, setOutcome] = useState<Outcome>();
  const [deleting, setDeleting] = useState<{ readonly etag: string | undefined }>();
  const result = useRef<Shown>(undefined);
  const action = useAction();
  const writeGuard = useWriteGuard();
  const key = keyFromText(name);

  /** Runs `task` if the token may. Then it shows the key as it is now, with the message that `task` returned. */
  const run = (kind: 'read' | 'write', task: (shown: Shown) => string | Promise<string>): void =>
    action.run(async () => {
      const shown = outcome?.key === key ? result.current : undefined;
      result.current = undefined;
      setOutcome(undefined);
      if (key === '') throw new Error('Enter a key.');
      checkEncodable(name, 'The key');
      checkGrant(access, kind, key);
      let message = '';
      try {
        message = await task(shown);
      } finally {
        setOutcome({ key, message, number: (outcome?.number ?? 0) + 1 });
      }
    });
  const get = (): void => run('read', () => '');
  const set = (): void =>
    run('write', async (shown) => {
      const current = shown === undefined && covers(read, key) ? await readEntry(key) : shown;
      return quickSet({ key, value, ttl: ttl.trim(), current }, writeGuard);
    });
  const askToDelete = (): void =>
    run('write', (shown) => {
      setDeleting({ etag: shown?.etag });
      return '';
    });

  return (
    <Panel title="Get or set a key" class="quick">
      {/* Enter only ever reads. */}
      <Form class="padded" onSubmit={read.length > 0 ? get : () => undefined}>
        <Field label="Key" value={name} onText={setName} placeholder={`${keyLabel(read[0] ?? write[0] ?? key)}hello`} />
        {write.length > 0 && (
          <div class="value-and-ttl">
            <Field label="Value" rows={1} value={value} onText={setValue} placeholder="world" />
            <Field label="TTL" value={ttl} onText={setTtl} placeholder="e.g. 5m" />
          </div>
        )}
        {value.includes('\n') && <small class="muted">Line breaks are saved as LF.</small>}
        <div class="row">
          {read.length > 0 && (
            <Button type="submit" kind="primary" busy={action.busy}>
              Get
            </Button>
          )}
          {write.length > 0 && (
            <>
              <Button busy={action.busy} onClick={set}>
                Set
              </Button>
              <Button busy={action.busy} onClick={askToDelete}>
                Delete…
              </Button>
            </>
          )}
          <span class="good grow end" role="status">
            {outcome?.message}
          </span>
        </div>
        <ErrorNote error={action.error} isWrite />
      </Form>
      <div aria-live="polite">
        {outcome && covers(read, outcome.key) && (
          <QuickResult key={outcome.number} name={outcome.key} onShow={(shown) => (result.current = shown)} />
        )}
      </div>
      {deleting && outcome && (
        <DeleteDialog
          name={outcome.key}
          etag={deleting.etag}
          onDeleted={() => setOutcome({ ...outcome, message: 'Deleted', number: outcome.number + 1 })}
          onClose={() => setDeleting(undefined)}
        />
      )}
      {writeGuard.dialog}
    </Panel>
  );
}

interface QuickWrite {
  readonly key: Key;
  readonly value: string;
  readonly ttl: string;
  /** The version to replace. Undefined if the token may not read it. */
  readonly current: Entry | null | undefined;
}

/** Changes only what the form shows: an existing key keeps its content type and, unless a TTL is given, its expiry. */
async function quickSet({ key, value, ttl, current }: QuickWrite, writeGuard: WriteGuard): Promise<string> {
  checkEncodable(value, 'The value');
  if (value === '' && current === undefined) throw new Error('Enter a value.');
  if (value === '' && current?.bytes.length) throw new Error('Enter a value. To empty a key, use the editor.');
  const kept: Expiry = { type: current ? 'keep' : 'never' };
  const write: Write = {
    key,
    bytes: encodeUtf8(value),
    contentType: current?.contentType ?? defaultContentType,
    expiry: ttl === '' ? kept : { type: 'after', ttl },
    expected: current && current.etag,
  };
  if (!(await writeGuard.allows(write, current))) return '';
  try {
    return (await writeEntry(write)).created ? 'Created' : 'Replaced';
  } catch (error) {
    if (errorCode(error) !== 'precondition_failed') throw error;
    throw new Error('The key has changed meanwhile and was not set. Review it below.', { cause: error });
  }
}

function QuickResult({ name, onShow }: { readonly name: Key; readonly onShow: (shown: Shown) => void }) {
  const live = useEntry(name);
  const { data: entry } = live;
  useLayoutEffect(() => onShow(entry), [entry]);
  const [isAnnounced, setAnnounced] = useState(false);
  useEffect(() => setAnnounced(entry !== undefined), [entry]);
  return (
    // Screen readers announce the result of the user's action, but not the changes that follow.
    <div class="padded stack result" aria-live={isAnnounced ? 'off' : 'polite'}>
      <div class="row">
        <a class="grow" href={keyHref(name)}>
          <KeyName name={name} />
        </a>
        <LiveStatus live={live} />
      </div>
      <EntryProblem live={live} />
      {entry === null && <p class="muted">Key not found. It will appear here when it is set.</p>}
      {entry && <ValuePreview label="Stored value" bytes={entry.bytes} />}
      {entry && <EntryFacts name={name} entry={entry} />}
    </div>
  );
}
