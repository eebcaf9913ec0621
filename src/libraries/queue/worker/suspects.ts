/**
 * Keeps a job that kills its process from taking other jobs with it until their attempts are used up. A job is a
 * suspect after its second crash, or after its first if it has one attempt left. A suspect runs apart from every other
 * job that has crashed, in all workers of the process. So a further crash is its own, and it is the only dead letter.
 *
 * Jobs that have crashed once run together, because most crashes are a kill or a power cut, and no job's fault.
 */
import type { StoredState } from '../jobs/layout.ts';

export type Suspicion = 'none' | 'crashed' | 'suspect';

const running = { crashed: 0, suspect: 0 };
/** Wakes the workers that have passed over a job because of those that are running. */
const waiting = new Set<() => void>();

export function suspicionOf({ attempts, crashes }: StoredState, attemptsMax: number): Suspicion {
  if (crashes < 1) return 'none';
  return crashes >= 2 || attempts + 1 >= attemptsMax ? 'suspect' : 'crashed';
}

/** If the job must wait, `wake` is called once that may have changed. */
export function mayJoin(suspicion: Suspicion, wake: () => void): boolean {
  if (suspicion === 'none') return true;
  const isAllowed = running.suspect === 0 && (suspicion === 'crashed' || running.crashed === 0);
  if (!isAllowed) waiting.add(wake);
  return isAllowed;
}

/** Counts a job as running until the returned function is called. */
export function join(suspicion: Suspicion): () => void {
  if (suspicion === 'none') return () => undefined;
  running[suspicion] += 1;
  return () => {
    running[suspicion] -= 1;
    for (const wake of waiting) wake();
    waiting.clear();
  };
}
