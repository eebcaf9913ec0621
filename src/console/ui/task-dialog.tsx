/**
 * Runs every long action in one dialog, which shows its progress, stops it, and reports what it has done.
 *
 * The dialog belongs to the session and not to a view, so going back to another view neither ends an action nor hides
 * its report. It cannot be closed before the action has ended. The end of the session stops the action.
 */
import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { asError } from '../../base/errors.ts';
import { Dialog } from './dialog.tsx';
import { Button, ErrorNote, Status, type Tone } from './parts.tsx';
import { TasksContext, type Task } from './task.ts';

export function Tasks({ children }: { readonly children: ComponentChildren }) {
  const [tasks, setTasks] = useState<readonly Task[]>([]);
  const start = useMemo(() => (task: Task) => setTasks((others) => [...others, task]), []);
  const remove = (task: Task): void => setTasks((all) => all.filter((other) => other !== task));
  return (
    <TasksContext.Provider value={start}>
      {children}
      {tasks.map((task) => (
        <TaskDialog key={task} task={task} onClose={() => remove(task)} />
      ))}
    </TasksContext.Provider>
  );
}

const tones = {
  Running: 'neutral',
  Stopping: 'warn',
  Stopped: 'warn',
  Failed: 'bad',
  Done: 'good',
} as const satisfies Record<string, Tone>;

function TaskDialog({ task, onClose }: { readonly task: Task; readonly onClose: () => void }) {
  const { title, run, canStop = true, isRead = false, afterReport } = task;
  const [state, setState] = useState<keyof typeof tones>('Running');
  const [sentence, report] = useState('');
  const [error, setError] = useState<Error>();
  const stopper = useMemo(() => new AbortController(), []);
  const buttons = useRef<HTMLDivElement>(null);
  const hasEnded = state !== 'Running' && state !== 'Stopping';

  useLayoutEffect(() => {
    const { signal } = stopper;
    run({ signal, report }).then(
      () => setState('Done'),
      (thrown: unknown) => {
        if (signal.aborted && thrown === signal.reason) return setState('Stopped');
        setError(asError(thrown));
        return setState('Failed');
      },
    );
    return () => stopper.abort();
  }, []);

  useLayoutEffect(() => {
    if (hasEnded) return undefined;
    const ask = (event: Event): void => event.preventDefault();
    window.addEventListener('beforeunload', ask);
    return () => window.removeEventListener('beforeunload', ask);
  }, [hasEnded]);

  // Stop disappears at the end, and takes the focus with it.
  useEffect(() => buttons.current?.querySelector('button')?.focus(), [hasEnded]);

  function stop(): void {
    if (!canStop) return;
    stopper.abort();
    setState('Stopping');
  }

  function close(): void {
    onClose();
    if (state === 'Done') afterReport?.();
  }

  return (
    <Dialog title={title} onClose={hasEnded ? close : stop}>
      <div class="stack" role="status">
        <Status tone={tones[state]}>{state === 'Stopping' ? 'Stopping after the request in flight' : state}</Status>
        {sentence !== '' && <p>{sentence}</p>}
      </div>
      <ErrorNote error={error} isWrite={!isRead} />
      {/* Close has a place of its own, so that a late click on Stop cannot dismiss the report. */}
      <div class="row end" ref={buttons}>
        {canStop && !hasEnded && (
          <Button busy={state === 'Stopping'} onClick={stop}>
            Stop
          </Button>
        )}
        <Button busy={!hasEnded} onClick={close}>
          Close
        </Button>
      </div>
    </Dialog>
  );
}
