/** Deletes every key in a folder. The user can confirm only after a complete count, and is asked again if it grows. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { asError } from '../../base/errors.ts';
import { countKeys, deleteKeys } from '../api/prefixes.ts';
import { plural } from '../format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, ErrorNote } from '../ui/parts.tsx';
import { KeyName } from './entry-parts.tsx';
import type { Key } from './key.ts';
import { FolderWarning } from './library-warning.tsx';

interface DeleteFolderProps {
  readonly folder: Key;
  /** Called when the user closes the report of a complete delete. */
  readonly onDeleted: () => void;
}

export function DeleteFolder({ folder, onDeleted }: DeleteFolderProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button onClick={() => setOpen(true)}>Delete folder…</Button>
      {isOpen && <DeleteFolderDialog folder={folder} onDeleted={onDeleted} onClose={() => setOpen(false)} />}
    </>
  );
}

interface Progress {
  readonly task: 'count' | 'delete';
  readonly state: 'running' | 'done' | 'failed';
  /** The keys counted or deleted so far. */
  readonly keys: number;
  /** More keys may have been deleted than were counted. */
  readonly atLeast?: boolean;
  /** The count is above the one that the user has confirmed. */
  readonly hasGrown?: boolean;
  readonly error?: Error;
}

function DeleteFolderDialog({ folder, onDeleted, onClose }: DeleteFolderProps & { readonly onClose: () => void }) {
  const [progress, setProgress] = useState<Progress>({ task: 'count', state: 'running', keys: 0 });
  const lifetime = useMemo(() => new AbortController(), []);
  const buttons = useRef<HTMLDivElement>(null);
  // The button that was pressed disappears, so the focus returns to the harmless one.
  useEffect(() => buttons.current?.querySelector('button')?.focus(), [progress.state]);
  useEffect(() => {
    void run('count');
    return () => lifetime.abort();
  }, []);

  /** A count with `confirmedKeys` goes on to delete, unless it finds more. */
  async function run(task: Progress['task'], confirmedKeys?: number): Promise<void> {
    let keys = 0;
    let atLeast = false;
    const { signal } = lifetime;
    const steps = task === 'count' ? countKeys(folder, signal) : deleteKeys(folder, signal, () => (atLeast = true));
    setProgress({ task, state: 'running', keys });
    try {
      for await (const step of steps) {
        keys += step;
        setProgress({ task, state: 'running', keys });
      }
      if (confirmedKeys !== undefined && keys <= confirmedKeys) await run('delete');
      else setProgress({ task, state: 'done', keys, atLeast, hasGrown: confirmedKeys !== undefined });
    } catch (error) {
      setProgress({ task, state: 'failed', keys, error: asError(error) });
    }
  }

  const { task, state, keys, hasGrown = false, error } = progress;
  const canDelete = task === 'count' && state === 'done' && keys > 0 && !hasGrown;
  const close = (): void => {
    onClose();
    if (task === 'delete' && state === 'done') onDeleted();
  };
  return (
    <Dialog title="Delete this folder?" onClose={close}>
      <p>
        <KeyName name={folder} />
      </p>
      {task === 'count' && <FolderWarning folder={folder} />}
      <p role="status">
        <strong>{describe(progress)}</strong>
      </p>
      {(canDelete || hasGrown) && (
        <p class="muted">Keys written during the delete may be deleted too. This cannot be undone.</p>
      )}
      <ErrorNote error={error} />
      {/* Away from where Delete will appear, so that a double click cannot confirm an unseen count. */}
      {state === 'failed' && (
        <div class="row">
          <Button onClick={() => void run('count')}>Count again</Button>
        </div>
      )}
      {hasGrown && (
        <div class="row">
          <Button kind="danger" onClick={() => void run('delete')}>
            Delete all, including new keys
          </Button>
        </div>
      )}
      <div class="row end" ref={buttons}>
        <Button onClick={close}>{task === 'count' ? 'Cancel' : state === 'running' ? 'Stop' : 'Close'}</Button>
        {(canDelete || (task === 'delete' && state === 'running')) && (
          <Button kind="danger" busy={!canDelete} onClick={() => void run('count', keys)}>
            {canDelete ? `Delete ${plural(keys, 'key')}` : 'Deleting…'}
          </Button>
        )}
      </div>
    </Dialog>
  );
}

function describe({ task, state, keys, atLeast, hasGrown }: Progress): string {
  const count = plural(keys, 'key');
  if (task === 'count') {
    if (state === 'running') return keys === 0 ? 'Counting its keys…' : `Counting its keys… ${count} so far.`;
    if (state === 'failed') return 'Its keys could not be counted, and the folder cannot be deleted without a count.';
    if (hasGrown === true) return `It has grown to ${count}, so nothing was deleted.`;
    return keys === 0 ? 'It has no keys.' : `It has ${count}, including those in subfolders.`;
  }
  if (state === 'running') return `Deleting… ${count} so far.`;
  return state === 'done'
    ? `Deleted ${atLeast === true ? 'at least ' : ''}${count}.`
    : `The delete failed after at least ${count}. Count again to see what is left.`;
}
