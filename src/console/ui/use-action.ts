import { useRef, useState } from 'preact/hooks';
import { asError } from '../../base/errors.ts';

export interface Action {
  readonly busy: boolean;
  readonly error: Error | undefined;
  /** Does nothing while an earlier task is running, so a double click sends one request. */
  readonly run: (task: () => void | Promise<void>) => void;
}

/** The state of something that the user starts, such as saving a form. */
export function useAction(): Action {
  const [state, setState] = useState<Omit<Action, 'run'>>({ busy: false, error: undefined });
  const isRunning = useRef(false);
  async function run(task: () => void | Promise<void>): Promise<void> {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ busy: true, error: undefined });
    let error: Error | undefined;
    try {
      await task();
    } catch (thrown) {
      error = asError(thrown);
    }
    isRunning.current = false;
    setState({ busy: false, error });
  }
  return { ...state, run: (task) => void run(task) };
}
