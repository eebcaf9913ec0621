/** A long action, as a view hands it to the dialog in `task-dialog.tsx`. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';

export interface Task {
  readonly title: string;
  /**
   * Safety: when `signal` is aborted, a task waits for its write in flight, so that its report is exact, and then throws
   * the signal's reason. Any other error is shown as a failure.
   */
  readonly run: (progress: Progress) => Promise<unknown>;
  /** False for a single request that has been sent. Default: true. */
  readonly canStop?: boolean;
  /** Its failure cannot have changed anything. */
  readonly isRead?: boolean;
  /** Called when the user closes the report of a task that was completed. */
  readonly afterReport?: () => void;
}

export interface Progress {
  readonly signal: AbortSignal;
  /** Says what has been done so far. The latest sentence is also the final report, however the task ends. */
  readonly report: (sentence: string) => void;
}

export const TasksContext = createContext<(task: Task) => void>(() => undefined);

export const useStartTask = (): ((task: Task) => void) => useContext(TasksContext);
