/** Runs the `flotilla queue` commands that change nothing. */
import { checkedId } from '../../libraries/common/arguments.ts';
import type { JobInfo, JobState, Queue } from '../../libraries/queue/queue.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { findReadableQueues, mapQueues, pathOf, queueOf, withQueue } from './find.ts';
import {
  jobJsonLine,
  jobLines,
  jobListLines,
  queueLines,
  scheduleLines,
  workerLines,
  type QueueSummary,
} from './lines.ts';

export interface ListFlags extends ClientFlags, LiteralFlags {
  readonly everywhere?: boolean;
}

export interface JobsFlags extends ClientFlags {
  readonly state?: JobState;
  readonly limit: number;
}

const unfinishedStates: readonly JobState[] = ['active', 'waiting', 'delayed', 'dead'];

export function runList(prefix: string | undefined, flags: ListFlags): Promise<void> {
  return withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const search = { prefix: prefix ?? '', everywhere: flags.everywhere === true };
    const { queues, skipped } = await findReadableQueues(store, search);
    const summaries = await mapQueues(queues, (found) => summaryOf(pathOf(found), queueOf(store, found)));
    await printLines(flags, summaries, queueLines(summaries));
    if (skipped.length === 0) return;
    const others = skipped.length === 1 ? '' : ` and ${skipped.length - 1} more`;
    printNotice(`skipped the large folder ${JSON.stringify(skipped[0])}${others}; --everywhere searches all keys`);
  });
}

/** With `--json` it prints a line for each job as it reads them, so a listing of any length takes little memory. */
export function runJobs(path: string, flags: JobsFlags): Promise<void> {
  return withQueue(path, flags, async (_, admin) => {
    const jobs: JobInfo<string>[] = [];
    const cut: JobState[] = [];
    for (const state of flags.state === undefined ? unfinishedStates : [flags.state]) {
      let count = 0;
      for await (const job of admin.list(state)) {
        count += 1;
        if (count > flags.limit) break;
        if (flags.json !== true) jobs.push(job);
        else if (!(await print(`${jobJsonLine(job)}\n`))) return;
      }
      if (count > flags.limit) cut.push(state);
    }
    if (flags.json !== true) await print(`${jobListLines(jobs).join('\n')}\n`);
    if (cut.length > 0) printNotice(`there are more ${cut.join(' and ')} jobs; raise --limit to see them`);
  });
}

export function runShowQueue(path: string, flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (queue) => {
    const [summary, schedules] = await Promise.all([summaryOf(path, queue), queue.schedules()]);
    const lines = [...queueLines([summary]), ...workerLines(summary.workers), ...scheduleLines(schedules)];
    await printLines(flags, { ...summary, schedules }, lines);
  });
}

export function runShowJob(path: string, id: string, flags: ClientFlags): Promise<void> {
  return withQueue(path, flags, async (_, admin) => {
    const job = await admin.get(checkedId(id));
    if (job !== undefined) return print(`${flags.json === true ? jobJsonLine(job) : jobLines(job).join('\n')}\n`);
    process.exitCode = exitCodes.notFound;
    return printNotice(`there is no job ${JSON.stringify(id)}; it may have completed`);
  });
}

async function summaryOf(path: string, queue: Queue<unknown>): Promise<QueueSummary> {
  const [status, workers] = await Promise.all([queue.status(), queue.workers()]);
  return { queue: path, ...status, workers };
}
