/**
 * Clears or retries any number of jobs, in several transactions. A job that moves meanwhile may be left out.
 *
 * Safety: a listing only proposes jobs. Each transaction reads their state keys again, and selects by what it has read
 * and by the time after that read. Its commit compares those keys. It cannot compare the time, so a delayed job that
 * becomes due while its deletion is in flight is still deleted, unless a worker claims it first.
 */
import { rangesMax, operationsMax } from '../../../api/limits.ts';
import { FlotillaError, hasCode } from '../../../client/flotilla-error.ts';
import { positionOf, sortedDeadLetters } from './dead-letters.ts';
import { groupLength, type Cost } from './groups.ts';
import { stateAt } from './job-info.ts';
import { isPlace, type QueueKeys } from './layout.ts';
import { sectionsOf } from './listing.ts';
import { jobsIn, readJobs, type Located } from './locate.ts';
import { nowOf, pagesOf, type QueueStore, type QueueTx } from './port.ts';
import { removeJob, retryJob } from './transitions.ts';

export type ClearedState = 'waiting' | 'delayed' | 'dead';

export interface BulkScope {
  /** From `jobVersions`. Leaves the other jobs, such as those that arrived or were replaced while the user was asked. */
  readonly only?: ReadonlySet<string> | undefined;
  /** Ends the change with the signal's reason. A commit in flight is awaited, so that its jobs are counted. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the number of jobs changed so far, after each transaction. */
  readonly onProgress?: ((changed: number) => void) | undefined;
}

export interface ClearScope extends BulkScope {
  /** Leaves the delayed jobs that are due within this time, for a caller whose clock may be that slow. */
  readonly clockLagMs?: number;
  /** Leaves the jobs that have failed an attempt. */
  readonly leavesRetries?: boolean;
}

interface ListedJob {
  readonly key: string;
  /** The change may read the job's line. */
  readonly hasLine: boolean;
}

interface BulkChange extends Omit<BulkScope, 'only'> {
  readonly call: 'clear' | 'retryAll';
  readonly pages: Iterable<readonly ListedJob[]> | AsyncIterable<readonly ListedJob[]>;
  readonly selects: (job: Located) => boolean;
  readonly apply: (tx: QueueTx, job: Located) => Promise<void>;
}

/** Has one text for each job that a bulk change would select, which changes whenever the job does. */
export async function jobVersions(
  store: QueueStore,
  keys: QueueKeys,
  state: ClearedState,
  { leavesRetries = false }: ClearScope,
): Promise<ReadonlySet<string>> {
  const versions = new Set<string>();
  for await (const jobs of pagesIn(store, keys, state)) {
    for (const job of jobs) if (!isOccurrence(job) && (!leavesRetries || !isRetry(job))) versions.add(versionOf(job));
  }
  return versions;
}

/** Whether clearing the delayed jobs would delete one that has failed, and waits for its next attempt. */
export async function hasDelayedRetries(store: QueueStore, keys: QueueKeys): Promise<boolean> {
  for await (const jobs of pagesIn(store, keys, 'delayed')) {
    if (jobs.some((job) => isRetry(job) && !isOccurrence(job))) return true;
  }
  return false;
}

async function* pagesIn(store: QueueStore, keys: QueueKeys, state: ClearedState): AsyncGenerator<Located[]> {
  for (const range of sectionsOf(keys, state, nowOf(store)).flat()) {
    for await (const page of pagesOf(store, range)) yield jobsIn(keys, page);
  }
}

function versionOf({ id, etag }: Located): string {
  return etag + id;
}

function isRetry({ state }: Located): boolean {
  return state.attempts > 0;
}

function isOccurrence({ state: { chain } }: Located): boolean {
  return chain !== undefined && !isPlace(chain);
}

/** It leaves the occurrences of schedules, because removing one would add the next. */
export function clearJobs(
  store: QueueStore,
  keys: QueueKeys,
  state: ClearedState,
  { only, signal, onProgress, clockLagMs = 0, leavesRetries = false }: ClearScope,
): Promise<number> {
  function selects(job: Located): boolean {
    if (only?.has(versionOf(job)) === false) return false;
    if (isOccurrence(job) || (leavesRetries && isRetry(job))) return false;
    if (state !== 'delayed') return stateAt(job, nowOf(store)) === state;
    // Safety: every new job looks delayed to a clock that is slower than its producer's.
    return job.state.wasDue !== true && stateAt(job, nowOf(store) + clockLagMs) === state;
  }

  // A line has one delayed job at most. The next counted as waiting until this call unblocked it, so it stays.
  const linesSeen = new Set<string>();
  function isFirstOfLine({ state: { chain } }: Located): boolean {
    if (!isPlace(chain)) return true;
    const isFirst = !linesSeen.has(chain.key);
    linesSeen.add(chain.key);
    return isFirst;
  }

  async function* pages(): AsyncGenerator<ListedJob[]> {
    // Blocked jobs go first. No job is then left to unblock, so there are only deletes, which work on a full disk.
    for (const range of sectionsOf(keys, state, nowOf(store)).reverse().flat()) {
      for await (const page of pagesOf(store, range)) {
        const jobs = jobsIn(keys, page).filter((job) => selects(job) && (state !== 'delayed' || isFirstOfLine(job)));
        // Workers claim from the start of a page, so this begins at its end.
        yield jobs
          .reverse()
          .map((job) => ({ key: job.key, hasLine: job.folder === 'waiting' && isPlace(job.state.chain) }));
      }
    }
  }

  return changeAll(store, keys, {
    call: 'clear',
    signal,
    onProgress,
    pages: pages(),
    selects,
    apply: (tx, job) => removeJob(tx, keys, job),
  });
}

/** Oldest first, so the jobs of a key keep their order. One that has failed again since the listing is left. */
export async function retryDeadLetters(
  store: QueueStore,
  keys: QueueKeys,
  { only, signal, onProgress }: BulkScope,
): Promise<number> {
  const letters = await sortedDeadLetters(store, keys);
  const positions = new Set(letters.map(({ position }) => position));
  return changeAll(store, keys, {
    call: 'retryAll',
    signal,
    onProgress,
    pages: [letters],
    selects: (job) => positions.has(positionOf(job)) && only?.has(versionOf(job)) !== false,
    apply: (tx, job) => retryJob(tx, keys, job),
  });
}

/** Changes the jobs in the order in which they are listed, and returns their number. */
async function changeAll(store: QueueStore, keys: QueueKeys, change: BulkChange): Promise<number> {
  let changed = 0;

  /** The group is halved if the node finds it too large, and after a conflict, so that busy jobs hold up no others. */
  async function changeGroup(group: readonly ListedJob[]): Promise<void> {
    let runs = 0;
    const committing = store.transaction(async (tx) => {
      runs += 1;
      if (runs > 1 && group.length > 1) return undefined;
      const jobs = (await readJobs(tx, keys, group)).filter(change.selects);
      await applyByLine(tx, jobs, change);
      change.signal?.throwIfAborted();
      return jobs.length;
    });
    const count = await committing.catch((error: unknown) => {
      if (group.length === 1 || !hasCode(error, 'value_too_large')) throw error;
      return undefined;
    });
    if (count === undefined) {
      const half = Math.ceil(group.length / 2);
      await changeGroup(group.slice(0, half));
      await changeGroup(group.slice(half));
    } else {
      changed += count;
      change.onProgress?.(changed);
    }
  }

  try {
    for await (const page of change.pages) for (const group of groupsOf(page)) await changeGroup(group);
    return changed;
  } catch (error) {
    throw changed > 0 && error instanceof FlotillaError ? incomplete(error, change, changed) : error;
  }
}

/** The jobs of one line change one after another. Different lines share their round trips. */
async function applyByLine(tx: QueueTx, jobs: readonly Located[], { apply }: BulkChange): Promise<void> {
  const lastOfLine = new Map<unknown, Promise<void>>();
  for (const job of jobs) {
    const line = isPlace(job.state.chain) ? job.state.chain.key : job;
    const earlier = lastOfLine.get(line) ?? Promise.resolve();
    const applied = earlier.then(() => apply(tx, job));
    lastOfLine.set(line, applied);
  }
  await Promise.all(lastOfLine.values());
}

function* groupsOf(jobs: readonly ListedJob[]): Generator<ListedJob[]> {
  for (let start = 0; start < jobs.length;) {
    const end = start + groupLength(jobs.slice(start, start + operationsMax), costOf);
    yield jobs.slice(start, end);
    start = end;
  }
}

function costOf({ key, hasLine }: ListedJob): Cost {
  // A job that changes its line may need a scan, of which a transaction can hold fewer than of keys.
  const keys = hasLine ? operationsMax / rangesMax : 3;
  return { keys, characters: keys * key.length };
}

/** The cause's outcome describes only the last request. */
function incomplete(cause: FlotillaError, { call }: BulkChange, changed: number): FlotillaError {
  const { code, status, requestId } = cause;
  const detail = `${call} failed after it had changed at least ${changed} of the jobs. Run it again for the rest. Its last request failed with: ${cause.detail}`;
  const deleted = call === 'clear' ? changed : undefined;
  return new FlotillaError({ code, status, requestId, detail, outcome: 'unknown', retryable: false, deleted, cause });
}
