import { useState } from 'preact/hooks';
import { errorCode } from '../api/http.ts';
import { deleteEntry } from '../api/keys.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { KeyName } from './entry-parts.tsx';
import type { Key } from './key.ts';
import { LibraryWarning } from './library-warning.tsx';

interface DeleteDialogProps {
  readonly name: Key;
  /** The version that the user sees, if any. Only that version is deleted. */
  readonly etag: string | undefined;
  readonly onDeleted: () => void;
  readonly onClose: () => void;
}

export function DeleteDialog({ name, etag, onDeleted, onClose }: DeleteDialogProps) {
  // The view behind the dialog stays live, but the user has decided about the version shown when it opened.
  const [confirmed] = useState(etag);
  async function remove(): Promise<void> {
    try {
      await deleteEntry(name, confirmed);
    } catch (error) {
      if (errorCode(error) !== 'precondition_failed') throw error;
      throw new Error('The key has changed meanwhile and was not deleted. Cancel to review it.', { cause: error });
    }
    onDeleted();
  }
  return (
    <FormDialog title="Delete this key?" submit="Delete" isDestructive onSubmit={remove} onClose={onClose}>
      <p>
        <KeyName name={name} />
      </p>
      <LibraryWarning name={name} />
      <p class="muted">This cannot be undone.</p>
    </FormDialog>
  );
}
