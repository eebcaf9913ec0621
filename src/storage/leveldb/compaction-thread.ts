/**
 * Lowers the priority of LevelDB's background thread, which flushes and compacts for all databases of the process.
 * Nodes with the same data compact at about the same time, for ten seconds or more. At equal priority, puts waited up
 * to four seconds for a CPU.
 *
 * The priority must not be too low either: LevelDB slows and then stalls writes if level-0 tables accumulate.
 *
 * Only Linux has per-thread priorities. LevelDB does not expose the thread's id, and starts the thread only when it
 * first has work. It is identified as the only thread that did not exist before the first database was opened.
 */
import fs from 'node:fs';
import os from 'node:os';
import type { Clock } from '../../base/clock.ts';

const threadsDirectory = '/proc/self/task';
const nicenessMax = 19;
const pollMs = 1000;

/** The thread's id. A process has only one, however many databases it opens. */
let threadId: number | undefined;

export interface CompactionThread {
  /** Sets the thread's niceness to that of the process plus `niceness` (0 to 19), now or when the thread starts. */
  lowerPriority(niceness: number): void;
  /** Stops looking for the thread. */
  stop(): void;
}

/** Call before opening a database. */
export async function watchCompactionThread(after: Clock['after']): Promise<CompactionThread> {
  if (!fs.existsSync(threadsDirectory)) return { lowerPriority: () => undefined, stop: () => undefined };
  // An asynchronous file call starts Node's thread pool, so that its threads are not mistaken for LevelDB's.
  await fs.promises.access(threadsDirectory);
  const before = new Set(threads());
  let cancel: () => void = () => undefined;
  const lowerWhenStarted = (niceness: number): void => {
    const started = threads().filter((thread) => !before.has(thread));
    // With several new threads the id is ambiguous. Leaving the priority unchanged costs only latency.
    if (started.length === 1) threadId = Number(started[0]);
    if (threadId !== undefined) lowerPriority(threadId, niceness);
    else if (started.length === 0) cancel = after(pollMs, () => lowerWhenStarted(niceness));
  };
  return { lowerPriority: lowerWhenStarted, stop: () => cancel() };
}

/** Empty if the directory cannot be opened right now. */
function threads(): readonly string[] {
  try {
    return fs.readdirSync(threadsDirectory);
  } catch {
    return [];
  }
}

function lowerPriority(thread: number, niceness: number): void {
  try {
    os.setPriority(thread, Math.min(os.getPriority() + niceness, nicenessMax));
  } catch {
    // The priority is already lower, and raising it needs a privilege.
  }
}
