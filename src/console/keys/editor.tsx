/** Shows a key and saves changes to it, on condition that it is still the version that the user started from. */
import { useMemo, useState } from 'preact/hooks';
import { errorCode } from '../api/http.ts';
import { readEntry, writeEntry, type Entry } from '../api/keys.ts';
import { folderHref } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { Button, ErrorNote, Form, Note } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { ConflictDialog } from './conflict-dialog.tsx';
import { CurlDialog } from './curl-dialog.tsx';
import { DeleteDialog } from './delete-dialog.tsx';
import { DraftFields } from './draft-fields.tsx';
import { changesOf, draftOf, useDraft, writeOf } from './drafts.ts';
import { useWriteGuard } from './write-guard.tsx';
import { folderOf, type Key } from './key.ts';

interface EditorProps {
  readonly name: Key;
  readonly delimiter: Key;
  /** The stored version: `null` if the key is absent, and undefined if the token may not read it. */
  readonly entry: Entry | null | undefined;
  /** `entry` comes from a stale read, so it is no basis for a change. */
  readonly isStale?: boolean;
  readonly refresh: () => Promise<void>;
}

export function Editor({ name, delimiter, entry, isStale = false, refresh }: EditorProps) {
  const canWrite = covers(useAccess().write, name) && !isStale;
  const canRead = entry !== undefined;
  // Without edits the editor follows the stored version. The first edit pins the version that it was made on.
  const [edited, setEdited] = useDraft(`key ${name}`);
  const unedited = useMemo(() => draftOf(entry ?? null), [entry?.etag, entry?.expiresAt]);
  const draft = edited ?? unedited;
  const [dialog, setDialog] = useState<'delete' | 'curl' | { readonly conflict: Entry | null }>();
  const [message, setMessage] = useState('');
  const action = useAction();
  const writeGuard = useWriteGuard();
  const close = (): void => setDialog(undefined);
  // A conditional write needs the read grant.
  const base = canRead ? draft.base : undefined;

  async function save(replaced: Entry | null | undefined): Promise<void> {
    const changes = changesOf(draft);
    // Even an identical write would notify watchers.
    if (!Object.values(changes).includes(true)) return discard('No changes to save');
    if (!canRead && !changes.value) throw new Error('Enter a value. Your token cannot keep the stored one.');
    setMessage('');
    const write = writeOf(name, draft, replaced);
    if (!(await writeGuard.allows(write, replaced))) return close();
    try {
      await writeEntry(write);
    } catch (error) {
      if (errorCode(error) !== 'precondition_failed') throw error;
      return setDialog({ conflict: await readEntry(name) });
    }
    await refresh();
    discard('Saved');
  }

  function discard(outcome = ''): void {
    setEdited(undefined);
    setMessage(outcome);
    close();
  }

  function onDeleted(): void {
    setEdited(undefined);
    location.hash = folderHref(folderOf(name, delimiter), { delimiter });
  }

  return (
    <>
      <Form class="padded" onSubmit={() => action.run(() => save(base))}>
        <DraftFields name={name} draft={draft} canWrite={canWrite} isSaving={action.busy} onChange={setEdited} />
        {edited && canRead && edited.base?.etag !== entry?.etag && !action.busy && (
          <Note tone="warn">This key has changed since you started editing. Saving will show the difference.</Note>
        )}
        {dialog === undefined && <ErrorNote error={action.error} isWrite />}
        <div class="row">
          {canWrite && (
            <Button type="submit" kind="primary" busy={action.busy}>
              {entry === null && draft.base === null ? 'Create' : 'Save'}
            </Button>
          )}
          {edited && <Button onClick={() => discard()}>Discard changes</Button>}
          <span class="grow muted" role="status">
            {action.busy ? 'Saving…' : edited ? 'Unsaved changes' : message}
          </span>
          <Button onClick={() => setDialog('curl')}>Copy as curl…</Button>
          {canWrite && entry !== null && <Button onClick={() => setDialog('delete')}>Delete…</Button>}
        </div>
      </Form>
      {dialog === 'curl' && <CurlDialog name={name} write={() => writeOf(name, draft, base)} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog name={name} etag={entry?.etag} onDeleted={onDeleted} onClose={close} />}
      {typeof dialog === 'object' && (
        <ConflictDialog
          stored={dialog.conflict}
          draft={draft}
          action={action}
          onOverwrite={() => action.run(() => save(dialog.conflict))}
          onDiscard={() => discard()}
          onClose={close}
        />
      )}
      {writeGuard.dialog}
    </>
  );
}
