import { useState } from 'preact/hooks';
import { errorCode } from '../api/http.ts';
import { writeEntry } from '../api/keys.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { changesHref, folderHref, keyHref } from '../route.ts';
import { checkGrant, covers, useAccess } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { Button, Empty, ErrorNote, Field, Form, PageHead, Panel } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { LiveStatus } from '../ui/use-live.tsx';
import { DraftFields } from './draft-fields.tsx';
import { draftOf, useDraft, writeOf } from './drafts.ts';
import { Editor } from './editor.tsx';
import { Breadcrumbs, EntryFacts } from './entry-parts.tsx';
import { useWriteGuard } from './write-guard.tsx';
import { checkEncodable, joinKey, keyLabel, type Key } from './key.ts';
import { EntryProblem, useEntry } from './use-entry.tsx';

interface KeyViewProps {
  readonly name: Key;
  readonly delimiter: Key;
}

export function KeyView({ name, delimiter }: KeyViewProps) {
  const { isAdmin, read, write } = useAccess();
  return (
    <>
      <PageHead title={<Breadcrumbs path={name} delimiter={delimiter} />}>
        {isAdmin && (
          <a class="button" href={changesHref(name, { delimiter })}>
            Changes
          </a>
        )}
      </PageHead>
      {covers(read, name) ? (
        <ReadableKey name={name} delimiter={delimiter} />
      ) : covers(write, name) ? (
        <>
          <TokenLacks action="read this key" lacks="a read grant for it">
            Saving replaces any stored value, with its content type and expiry.
          </TokenLacks>
          <div class="panel editor">
            <Editor name={name} delimiter={delimiter} entry={undefined} refresh={() => Promise.resolve()} />
          </div>
        </>
      ) : (
        <TokenLacks action="read or write this key" lacks="a grant for it" />
      )}
    </>
  );
}

function ReadableKey({ name, delimiter }: KeyViewProps) {
  const live = useEntry(name);
  const isStale = live.staleRead !== undefined;
  const hasGrant = covers(useAccess().write, name);
  const canWrite = hasGrant && !isStale;
  const { data: entry, error, refresh } = live;
  return (
    <>
      <EntryProblem live={live} />
      {!hasGrant && <TokenLacks action="change this key" lacks="a write grant for it" />}
      <div class="with-side">
        <div class="panel editor">
          {entry === undefined || (entry === null && !canWrite) ? (
            <Empty>{entry === null ? 'No value' : error ? 'The value cannot be read.' : <Loading />}</Empty>
          ) : (
            <Editor name={name} delimiter={delimiter} entry={entry} isStale={isStale} refresh={refresh} />
          )}
        </div>
        <Panel
          title={error && entry !== undefined ? 'Stale version' : 'Stored version'}
          actions={<LiveStatus live={live} />}
        >
          <div class="padded">
            {entry === null && <p class="muted">Key not found. It will appear here when it is set.</p>}
            {entry && <EntryFacts name={name} entry={entry} />}
          </div>
        </Panel>
      </div>
    </>
  );
}

export function NewKeyView({ folder, delimiter }: { readonly folder: Key; readonly delimiter: Key }) {
  const access = useAccess();
  const { read, write } = access;
  const [name, setName] = useState('');
  const [edited, setEdited] = useDraft(`new ${folder}`);
  const draft = edited ?? draftOf(null);
  const action = useAction();
  const writeGuard = useWriteGuard();
  const key = joinKey(folder, name);

  async function create(): Promise<void> {
    checkGrant(access, 'write', key);
    checkEncodable(name, 'The key');
    const request = writeOf(key, draft, covers(read, key) ? null : undefined);
    if (!(await writeGuard.allows(request, null))) return;
    try {
      await writeEntry(request);
    } catch (error) {
      if (errorCode(error) !== 'precondition_failed') throw error;
      throw new Error('This key exists already and was not changed. Choose another name.', { cause: error });
    }
    leaveFor(keyHref(key, delimiter));
  }

  function leaveFor(href: string): void {
    setEdited(undefined);
    location.replace(href);
  }

  return (
    <>
      <PageHead
        title={
          <>
            <Breadcrumbs path={folder} delimiter={delimiter} /> <span class="muted">› New key</span>
          </>
        }
      />
      {write.length === 0 ? (
        <TokenLacks action="create keys" lacks="a write grant" />
      ) : (
        <div class="with-side">
          <Form class="panel padded editor" onSubmit={() => action.run(create)}>
            <Field
              label="Name"
              required
              value={name}
              onText={setName}
              placeholder={`Use ${keyLabel(delimiter)} to create folders`}
            />
            <DraftFields name={key} draft={draft} canWrite isSaving={action.busy} onChange={setEdited} />
            {covers(write, key) && !covers(read, key) && (
              <TokenLacks action="read this key" lacks="a read grant for it">
                If it exists, it is replaced.
              </TokenLacks>
            )}
            <ErrorNote error={action.error} isWrite />
            <div class="row">
              <Button type="submit" kind="primary" busy={action.busy}>
                Create
              </Button>
              <Button onClick={() => leaveFor(folderHref(folder, { delimiter }))}>Cancel</Button>
            </div>
          </Form>
        </div>
      )}
      {writeGuard.dialog}
    </>
  );
}
