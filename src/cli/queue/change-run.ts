/** Runs the `flotilla queue` commands that change jobs. Each is one call of the queue library. */
import { checkedId } from '../../libraries/common/arguments.ts';
import type { ClearOptions } from '../../libraries/queue/queue.ts';
import { definedOnly } from '../keys/run.ts';
import { exitCodes, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { canAsk, confirm } from '../terminal/confirmation.ts';
import { escapeField } from '../terminal/escape.ts';
import { queueOf, resolveQueue, withQueue } from './find.ts';
import { readJobData } from './job-data.ts';
import { jobCount } from './lines.ts';

export interface AddFlags extends ClientFlags {
  readonly id?: string;
  readonly replace?: boolean;
  readonly delay?: string | Date;
  readonly key?: string;
}

export interface RetryFlags extends ClientFlags {
  readonly all?: boolean;
}

export interface ClearFlags extends ClientFlags {
  readonly state: ClearOptions['state'];
  readonly retries?: boolean;
  readonly yes?: boolean;
}

/** A call's timeout includes its time in the client's queue. */
const jobsAtOnce = 32;

/** Prints only the id, so that a script can capture it. */
export function runAdd(path: string, json: string, flags: AddFlags): Promise<void> {
  return withStore(flags, async (store) => {
    const { found } = await resolveQueue(store, path);
    const data = await readJobData(json);
    const { id, replace, delay, key } = flags;
    const result = await queueOf(store, found).add(data, definedOnly({ id, replace, delay, key }));
    if (result.added || flags.json === true) await printLines(flags, result, [escapeField(result.id)]);
    if (result.added) return;
    process.exitCode = exitCodes.conflict;
    printNotice(`there is already a job ${JSON.stringify(result.id)}; pass --replace to replace it`);
  });
}

export function runRetry(path: string, ids: readonly string[], flags: RetryFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    const report = (retried: number) => printLines(flags, { queue: path, retried }, [`retried ${jobCount(retried)}`]);
    if (flags.all === true) await report(await queue.retryAll());
    else await changeEach(ids, { subject: 'dead letter', change: (id) => queue.retry(id), report, inOrder: true });
  });
}

export function runCancel(path: string, ids: readonly string[], flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    const report = (cancelled: number) =>
      printLines(flags, { queue: path, cancelled }, [`cancelled ${jobCount(cancelled)}`]);
    await changeEach(ids, { subject: 'job', change: (id) => queue.cancel(id), report });
  });
}

export function runUnschedule(path: string, names: readonly string[], flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    const report = (unscheduled: number) =>
      printLines(flags, { queue: path, unscheduled }, [`removed ${jobCount(unscheduled, 'schedule')}`]);
    await changeEach(names, { subject: 'schedule', change: (name) => queue.unschedule(name), report });
  });
}

export function runClear(path: string, flags: ClearFlags): Promise<void> {
  return withQueue(path, flags, async (queue, admin) => {
    const { state, retries, dryRun } = flags;
    if (state === 'delayed' && retries === undefined && (await admin.hasDelayedRetries())) {
      printNotice('failed jobs that wait for a retry are kept; pass --retries to delete them too');
    }
    const leavesRetries = state === 'delayed' && retries !== true;
    const jobs = (count: number): string => jobCount(count, `${state} job`);
    if (dryRun === true) {
      const count = (await queue.counts())[state];
      return printLines(flags, { queue: path, state, count, dryRun }, [`would delete up to ${jobs(count)}`]);
    }
    let shown: ReadonlySet<string> | undefined;
    if (flags.yes !== true && canAsk()) {
      shown = await admin.versions(state, { leavesRetries });
      const question = `Delete ${jobs(shown.size)} of the queue ${JSON.stringify(path)}?`;
      if (!(await confirm(question))) return;
    }
    const cleared = await admin.clear(state, { only: shown, leavesRetries });
    await printLines(flags, { queue: path, state, cleared }, [`deleted ${jobs(cleared)}`]);
    const kept = shown === undefined ? 0 : (await admin.versions(state, { leavesRetries })).size;
    if (kept === 0) return;
    process.exitCode = exitCodes.conflict;
    return printNotice(`kept ${jobs(kept)} that changed after the count. Stop the producers, and run this again.`);
  });
}

export function runPause(path: string, flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    await queue.pause();
    await printLines(flags, { queue: path, paused: true }, ['paused']);
  });
}

export function runResume(path: string, flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    await queue.resume();
    await printLines(flags, { queue: path, paused: false }, ['resumed']);
  });
}

interface JobChange {
  /** What an id must name. */
  readonly subject: string;
  /** Resolves to false if it does not. */
  readonly change: (id: string) => Promise<boolean>;
  readonly report: (changed: number) => Promise<unknown>;
  /** Changes one job at a time. The jobs of a key run in the order in which they were retried. */
  readonly inOrder?: boolean;
}

/** Like `del`, it continues after a missing job. After any other error it starts no further changes. */
async function changeEach(
  ids: readonly string[],
  { subject, change, report, inOrder = false }: JobChange,
): Promise<void> {
  const waiting = [...new Set(ids.map(checkedId))];
  const errors: unknown[] = [];
  let changed = 0;
  while (waiting.length > 0 && errors.length === 0) {
    const group = waiting.splice(0, inOrder ? 1 : jobsAtOnce);
    for (const [at, outcome] of (await Promise.allSettled(group.map(change))).entries()) {
      if (outcome.status === 'rejected') errors.push(outcome.reason);
      else if (outcome.value) changed += 1;
      else {
        process.exitCode = exitCodes.notFound;
        printNotice(`there is no ${subject} ${JSON.stringify(group[at])}`);
      }
    }
  }
  if (changed > 0 || errors.length === 0) await report(changed);
  if (errors.length > 0) throw errors[0];
}
