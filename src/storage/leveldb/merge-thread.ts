/**
 * LevelDB writes out and merges the tables of all databases of a process in one thread. It gives way here to those that serve requests: nodes that
 * hold the same data merge it at about the same time, for ten seconds and more, and puts then waited up to four seconds for a processor.
 *
 * How far it gives way is a balance. Merges that hardly got a turn would hold up everybody in the end: LevelDB slows writers down, and then stops them,
 * when too many tables wait to be merged.
 *
 * Only Linux gives a thread a priority of its own. Which one it is nobody tells, and it begins only when there is something to write out: it is the one
 * that was not there yet before this process opened its first database.
 */
import fs from 'node:fs';
import os from 'node:os';
import type { Clock } from '../../base/clock.ts';

const threadsDirectory = '/proc/self/task';
const nicenessMax = 19;
const lookMs = 1000;

/** There is one, whatever databases come and go. */
let known: number | undefined;

export interface MergeThread {
  /** Lowers its priority by `niceness`, from 0 for none to 19, against that of the process, now or when it begins. */
  giveWay(niceness: number): void;
  /** It is not looked for any more. */
  stop(): void;
}

/** To be called before a database is opened. */
export async function watchMergeThread(after: Clock['after']): Promise<MergeThread> {
  if (!fs.existsSync(threadsDirectory)) return { giveWay: () => undefined, stop: () => undefined };
  // With any call that does not wait for a file Node starts the threads that it has for such.
  await fs.promises.access(threadsDirectory);
  const before = new Set(threads());
  let cancel: () => void = () => undefined;
  const giveWay = (niceness: number): void => {
    const begun = threads().filter((thread) => !before.has(thread));
    // Of several nobody can say which one it is: then it stays as it is, which is slower at times and does no harm.
    if (begun.length === 1) known = Number(begun[0]);
    if (known !== undefined) lowerPriority(known, niceness);
    else if (begun.length === 0) cancel = after(lookMs, () => giveWay(niceness));
  };
  return { giveWay, stop: () => cancel() };
}

/** None when nothing can be opened at the moment. */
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
    // It was lowered further before, and to raise it takes a privilege.
  }
}
