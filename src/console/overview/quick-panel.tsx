/** Gets and sets a key without leaving the overview. */
import { useEffect, useState } from 'preact/hooks';
import { isLeased, readEntry, writeEntry, type Expiry, type Write } from '../api/keys.ts';
import { DeleteDialog } from '../keys/delete-dialog.tsx';
import { EntryFacts, KeyName, ValuePreview } from '../keys/entry-parts.tsx';
import { useWriteGuard, type WriteGuard } from '../keys/write-guard.tsx';
import { checkEncodable, encodeUtf8, keyFromText, keyLabel, type Key } from '../keys/key.ts';
import { EntryProblem, useEntry } from '../keys/use-entry.tsx';
import { defaultContentType } from '../keys/value.ts';
import { keyHref } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { Button, ErrorNote, Field, Form, Panel } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { LiveStatus } from '../ui/use-live.tsx';

interface Outcome {
  readonly key: Key;
  readonly message: string;
  /** Differs for each action, so that each one reads the key again. */
  readonly number: number;
}

export function QuickPanel() {
  const { read, write } = useAccess();
  const [name, setName] = useState('');
  const [value, setValue] = useState('');
  const [ttl, setTtl] = useState('');
  const [outcome, setOutcome] = useState<Outcome>();
  const [isDeleting, setDeleting] = useState(false);
  const action = useAction();
  const writeGuard = useWriteGuard();
  const key = keyFromText(name);

  /** Runs `task` if the token may, and shows the message that it returns. */
  const run = (kind: 'read' | 'write', task: () => string | Promise<string>): void =>
    action.run(async () => {
      setOutcome(undefined);
      const grants = kind === 'read' ? read : write;
      if (key === '') throw new Error('Enter a key.');
      checkEncodable(name, 'The key');
      if (!covers(grants, key)) {
        throw new Error(`Your token may ${kind} only keys that start with ${grants.map(keyLabel).join(' or ')}`);
      }
      setOutcome({ key, message: await task(), number: (outcome?.number ?? 0) + 1 });
    });
  const get = (): void => run('read', () => '');
  const set = (): void =>
    run('write', () => quickSet({ key, value, ttl: ttl.trim(), canRead: covers(read, key) }, writeGuard));
  const askToDelete = (): void =>
    run('write', () => {
      setDeleting(true);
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
        {outcome && covers(read, outcome.key) && <QuickResult key={outcome.number} name={outcome.key} />}
      </div>
      {isDeleting && outcome && (
        <DeleteDialog
          name={outcome.key}
          etag={undefined}
          onDeleted={() => setOutcome({ ...outcome, message: 'Deleted', number: outcome.number + 1 })}
          onClose={() => setDeleting(false)}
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
  readonly canRead: boolean;
}

/** Changes only what the form shows: an existing key keeps its content type and, unless a TTL is given, its expiry. */
async function quickSet({ key, value, ttl, canRead }: QuickWrite, writeGuard: WriteGuard): Promise<string> {
  checkEncodable(value, 'The value');
  const current = canRead ? await readEntry(key) : null;
  if (value === '' && (!canRead || (current?.bytes.length ?? 0) > 0)) {
    throw new Error('Enter a value. To empty a key, use the editor.');
  }
  const kept: Expiry = current?.expiresAt === undefined ? { type: 'never' } : { type: 'keep' };
  const write: Write = {
    key,
    bytes: encodeUtf8(value),
    contentType: current?.contentType ?? defaultContentType,
    expiry: ttl === '' ? kept : { type: 'after', ttl },
    expected: undefined,
  };
  if (!(await writeGuard.allows(write, current))) return '';
  if (current !== null && (await isLeased(key))) {
    throw new Error('Setting this key would detach it from its lease. To do that, use the editor.');
  }
  const { created } = await writeEntry(write);
  return created ? 'Created' : 'Replaced';
}

function QuickResult({ name }: { readonly name: Key }) {
  const live = useEntry(name);
  const { data: entry } = live;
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
