/** Deletes every key in a folder. The user can confirm only after a complete count, and is asked again if it grows. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { countKeys, deleteKeys } from '../api/prefixes.ts';
import { plural } from '../format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, ErrorNote } from '../ui/parts.tsx';
import { useStartTask, type Progress } from '../ui/task.ts';
import { useRead } from '../ui/use-read.ts';
import { KeyName } from './entry-parts.tsx';
import { keyLabel, type Key } from './key.ts';
import { FolderWarning } from './library-warning.tsx';

interface DeleteFolderProps {
  readonly folder: Key;
  /** Called when the user closes the report of a complete delete, unless the page shows something else by then. */
  readonly onDeleted: () => void;
}

export function DeleteFolder({ folder, onDeleted }: DeleteFolderProps) {
  const [isOpen, setOpen] = useState(false);
  const startTask = useStartTask();
  const isShown = useRef(true);
  useEffect(() => () => void (isShown.current = false), []);

  function start(): void {
    setOpen(false);
    startTask({
      title: `Delete the folder ${keyLabel(folder)}`,
      run: (progress) => deleteAll(folder, progress),
      afterReport: () => isShown.current && onDeleted(),
    });
  }

  return (
    <>
      <Button onClick={() => setOpen(true)}>Delete folder…</Button>
      {isOpen && <Question folder={folder} onConfirmed={start} onClose={() => setOpen(false)} />}
    </>
  );
}

async function deleteAll(folder: Key, { signal, report }: Progress): Promise<void> {
  let keys = 0;
  let isExact = true;
  const reportCount = (): void => report(`Deleted ${isExact ? '' : 'at least '}${plural(keys, 'key')}.`);
  report('Deleting its keys…');
  try {
    for await (const { deleted, atLeast } of deleteKeys(folder, signal)) {
      keys += deleted;
      isExact &&= atLeast !== true;
      reportCount();
    }
  } catch (error) {
    // A request that failed may have deleted some keys.
    isExact &&= error === signal.reason;
    if (keys === 0 && !isExact) report('Some keys may have been deleted.');
    else reportCount();
    throw error;
  }
}

interface QuestionProps {
  readonly folder: Key;
  readonly onConfirmed: () => void;
  readonly onClose: () => void;
}

function Question({ folder, onConfirmed, onClose }: QuestionProps) {
  // The count that the user has agreed to. The next count starts the delete, unless it finds more.
  const [agreed, setAgreed] = useState<number>();
  const count = useRead<number>(async (signal, show) => {
    let counted = 0;
    show(counted);
    for await (const step of countKeys(folder, 'instant', signal)) show((counted += step));
    if (agreed !== undefined && counted <= agreed && !signal.aborted) onConfirmed();
  });
  const { data: keys = 0, busy, error } = count;
  const isCounted = !busy && error === undefined;
  const hasGrown = isCounted && agreed !== undefined && keys > agreed;
  const offered = error !== undefined || hasGrown ? 0 : (agreed ?? (isCounted ? keys : 0));
  const buttons = useRef<HTMLDivElement>(null);
  // The button that was pressed disappears, so the focus returns to the harmless one.
  useEffect(() => buttons.current?.querySelector('button')?.focus(), [busy]);

  function countAgain(agreedKeys: number | undefined): void {
    setAgreed(agreedKeys);
    count.repeat();
  }

  function describe(): string {
    const counted = plural(keys, 'key');
    if (busy) return keys === 0 ? 'Counting its keys…' : `Counting its keys… ${counted} so far.`;
    if (!isCounted) return 'Its keys could not be counted, and the folder cannot be deleted without a count.';
    if (hasGrown) return `It has grown to ${counted}, so nothing was deleted.`;
    return keys === 0 ? 'It has no keys.' : `It has ${counted}, including those in subfolders.`;
  }

  return (
    <Dialog title="Delete this folder?" onClose={onClose}>
      <p>
        <KeyName name={folder} />
      </p>
      <FolderWarning folder={folder} />
      <p role="status">
        <strong>{describe()}</strong>
      </p>
      {(offered > 0 || hasGrown) && (
        <p class="muted">Keys written during the delete may be deleted too. This cannot be undone.</p>
      )}
      <ErrorNote error={error} />
      {error !== undefined && (
        <div class="row">
          <Button onClick={() => countAgain(undefined)}>Count again</Button>
        </div>
      )}
      {hasGrown && (
        <div class="row">
          <Button kind="danger" onClick={onConfirmed}>
            Delete all, including new keys
          </Button>
        </div>
      )}
      <div class="row end" ref={buttons}>
        <Button onClick={onClose}>Cancel</Button>
        {offered > 0 && (
          <Button kind="danger" busy={agreed !== undefined} onClick={() => countAgain(offered)}>
            Delete {plural(offered, 'key')}
          </Button>
        )}
      </div>
    </Dialog>
  );
}
