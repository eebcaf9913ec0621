import type { Entry } from '../api/keys.ts';
import { formatCount } from '../format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, ErrorNote } from '../ui/parts.tsx';
import type { Action } from '../ui/use-action.ts';
import { draftBytes, type Draft } from './drafts.ts';
import { ValuePreview } from './entry-parts.tsx';

interface ConflictDialogProps {
  /** The version that made the save fail, or `null` if the key is gone. */
  readonly stored: Entry | null;
  readonly draft: Draft;
  readonly action: Action;
  readonly onOverwrite: () => void;
  readonly onDiscard: () => void;
  readonly onClose: () => void;
}

export function ConflictDialog({ stored, draft, action, onOverwrite, onDiscard, onClose }: ConflictDialogProps) {
  const cause = stored === null ? 'was deleted or has expired' : draft.base === null ? 'was created' : 'was changed';
  return (
    <Dialog title="Conflict: your changes were not saved" onClose={onClose}>
      <p>The key {cause} while you were editing it.</p>
      <div class="versions">
        <div class="field">
          <span class="label">Stored now{stored && `, revision ${formatCount(stored.revision)}`}</span>
          {stored ? <ValuePreview label="Stored value" bytes={stored.bytes} /> : <p class="muted">No value</p>}
          <small>{stored?.contentType}</small>
        </div>
        <div class="field">
          <span class="label">Yours</span>
          <ValuePreview label="Your value" bytes={draftBytes(draft)} />
          <small>{draft.contentType}</small>
        </div>
      </div>
      <ErrorNote error={action.error} isWrite />
      <div class="row end">
        <Button onClick={onClose}>Keep editing</Button>
        <Button onClick={onDiscard}>Discard mine</Button>
        <Button kind="danger" busy={action.busy} onClick={onOverwrite}>
          {stored === null ? 'Create it again' : 'Overwrite with mine'}
        </Button>
      </div>
    </Dialog>
  );
}
