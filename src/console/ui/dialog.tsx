import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { Button, ErrorNote, Form } from './parts.tsx';
import { useStartTask, type Progress } from './task.ts';
import { useAction, type Action } from './use-action.ts';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}

/** A modal dialog, open for as long as it is mounted. The browser confines the focus to it, and Escape calls `onClose`. */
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

  /** A page cannot always prevent Escape from closing a dialog, so it opens again until its owner removes it. */
  function onEscape(): void {
    if (dialog.current?.isConnected !== true) return;
    dialog.current.showModal();
    onClose();
  }

  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onEscape} onClickCapture={ignoreSecondClick}>
      <div class="stack">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

/** The first click of a double click may have moved another button under the pointer. */
export function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target instanceof Element) || event.target.closest('button') === null) return;
  event.preventDefault();
  event.stopPropagation();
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
  const action = useDialogAction(title, onClose);
  return (
    <Dialog title={title} onClose={action.close}>
      <Form onSubmit={() => action.submit(onSubmit)}>
        {children}
        <ErrorNote error={action.error} isWrite />
        <div class="row end">
          <Button onClick={action.close}>{dismiss}</Button>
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

interface DialogAction extends Omit<Action, 'run'> {
  /** Closes the dialog if `send` succeeds. */
  readonly submit: (send: () => Promise<unknown>) => void;
  readonly close: () => void;
}

/**
 * The write of a dialog. A request cannot be taken back, so closing the dialog hands it to the dialog of long actions,
 * which reports its outcome. If the dialog disappears with its view instead, only a failure is reported there.
 */
export function useDialogAction(title: string, onClose: () => void): DialogAction {
  const { busy, error, run } = useAction();
  const startTask = useStartTask();
  const inFlight = useRef<Promise<unknown> | undefined>(undefined);
  const isOpen = useRef(true);

  function follow(sent: Promise<unknown>, sentence: string): void {
    const wait = ({ report }: Progress): Promise<unknown> => {
      report(sentence);
      return sent;
    };
    startTask({ title, canStop: false, run: wait });
  }

  useLayoutEffect(
    () => () => {
      isOpen.current = false;
      const sent = inFlight.current;
      sent?.catch(() => follow(sent, ''));
    },
    [],
  );

  function submit(send: () => Promise<unknown>): void {
    run(async () => {
      inFlight.current = send();
      await inFlight.current.finally(() => (inFlight.current = undefined));
      if (isOpen.current) onClose();
    });
  }

  function close(): void {
    if (inFlight.current) follow(inFlight.current, 'The request had already been sent, so it could not be cancelled.');
    inFlight.current = undefined;
    onClose();
  }

  return { busy, error, submit, close };
}
