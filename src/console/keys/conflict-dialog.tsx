import { useMemo } from 'preact/hooks';
import type { Entry } from '../api/keys.ts';
import { ValueDiff } from '../diagnosis/value-diff.tsx';
import { formatBytes } from '../format.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, ErrorNote, Table } from '../ui/parts.tsx';
import type { Action } from '../ui/use-action.ts';
import { draftBytes, rebase, type Draft } from './drafts.ts';
import { ExpiryTime } from './entry-parts.tsx';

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
  // The page renders again with every poll of the cluster, which must not repeat the comparison.
  const comparison = useMemo(() => <Comparison stored={stored} result={rebase(draft, stored)} />, [stored, draft]);
  return (
    <Dialog title="Conflict: your changes were not saved" onClose={onClose}>
      <p>The key {cause} while you were editing it.</p>
      {comparison}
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

/** Shows everything that saving `result` would change. */
function Comparison({ stored, result }: { readonly stored: Entry | null; readonly result: Draft }) {
  const bytes = draftBytes(result);
  const expiresAt = result.expiry === 'keep' ? result.base?.expiresAt : undefined;
  const rows = [
    ['Size', stored && formatBytes(stored.bytes.length), formatBytes(bytes.length)],
    ['Type', stored && (stored.contentType || 'none'), result.contentType || 'none'],
    [
      'Expires',
      stored && <ExpiryTime at={stored.expiresAt} />,
      result.expiry === 'after' ? `after ${result.ttl}` : <ExpiryTime at={expiresAt} />,
    ],
  ] as const;
  return (
    <div class="stack versions">
      <Table label="Versions" columns={['Property', '− Stored now', '+ With yours']}>
        {rows.map(([name, before, after]) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            <td>{before ?? '–'}</td>
            <td>{after}</td>
          </tr>
        ))}
      </Table>
      <ValueDiff before={stored?.bytes ?? new Uint8Array()} after={bytes} />
    </div>
  );
}
