import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { Button, ErrorNote, Form } from './parts.tsx';
import { useAction } from './use-action.ts';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}

/** A modal dialog, open for as long as it is mounted. The browser confines the focus to it, and Escape closes it. */
export function Dialog({ title, onClose, children }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    // The opener is gone if the dialog has deleted its row.
    return () =>
      queueMicrotask(() => (opener instanceof HTMLElement && opener.isConnected ? opener.focus() : focusTitle()));
  }, []);
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <div class="stack">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

export function focusTitle(): void {
  document.querySelector('h1')?.focus({ preventScroll: true });
}

interface FormDialogProps extends DialogProps {
  /** The text of the submit button. Without it the dialog can only be cancelled. */
  readonly submit: string | undefined;
  /** The text of the button that closes the dialog. Default: Cancel. */
  readonly dismiss?: string;
  readonly isDestructive?: boolean;
  /** The dialog closes if this succeeds, and otherwise shows the error. */
  readonly onSubmit: () => Promise<unknown>;
}

/** Cancel comes first, so in a dialog without fields it has the focus and a stray Enter changes nothing. */
export function FormDialog(props: FormDialogProps) {
  const { title, submit, dismiss = 'Cancel', isDestructive = false, onSubmit, onClose, children } = props;
  const action = useAction();
  return (
    <Dialog title={title} onClose={onClose}>
      <Form onSubmit={() => action.run(() => onSubmit().then(onClose))}>
        {children}
        <ErrorNote error={action.error} isWrite />
        <div class="row end">
          <Button onClick={onClose}>{dismiss}</Button>
          {submit !== undefined && (
            <Button type="submit" kind={isDestructive ? 'danger' : 'primary'} busy={action.busy}>
              {submit}
            </Button>
          )}
        </div>
      </Form>
    </Dialog>
  );
}
