/**
 * Commits the concurrent `add` calls for one key in the order in which they were made. They would conflict on the tail
 * of its line, so they take turns. Those that have waited share a transaction if they have the same timeout and signal.
 *
 * Safety: a call is either waiting or being committed. Only a waiting one is ended here by its deadline or signal, and
 * it is then never sent. The others get their outcome from the store.
 */
import { operationsMax } from '../../api/limits.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import type { Deadline } from '../common/deadline.ts';
import { refusal } from '../common/errors.ts';
import { groupLength, type Cost } from './jobs/groups.ts';
import type { NewJob } from './jobs/transitions.ts';
import type { Added } from './types.ts';

export interface Addition extends NewJob {
  readonly replace: boolean;
}

type Commit = (additions: readonly Addition[], deadline: Deadline) => Promise<Added[]>;

interface PendingAdd {
  /** Undefined until the schema has checked the job. */
  addition?: Addition;
  stopWaiting?: () => void;
  readonly callNumber: number;
  readonly deadline: Deadline;
  readonly resolve: (result: Added) => void;
  readonly reject: (error: unknown) => void;
}

type PreparedAdd = PendingAdd & { readonly addition: Addition };

interface KeyedAddLine {
  /** In the order of the calls. */
  readonly waiting: Set<PendingAdd>;
  calls: number;
  isCommitting: boolean;
}

/** A call with less of its timeout left is not sent, because its outcome would probably be unknown. */
const timeoutShareMin = 0.25;

export class KeyedAdds {
  readonly #commit: Commit;
  /** By key. A line exists only while it has calls. */
  readonly #lines = new Map<string, KeyedAddLine>();
  #callsMade = 0;

  constructor(commit: Commit) {
    this.#commit = commit;
  }

  async add(key: string, preparing: Promise<Addition>, deadline: Deadline): Promise<Added> {
    const line = this.#lines.getOrInsertComputed(key, () => ({ waiting: new Set(), calls: 0, isCommitting: false }));
    line.calls += 1;
    this.#callsMade += 1;
    try {
      return await new Promise((resolve, reject) => {
        this.#join(line, { callNumber: this.#callsMade, deadline, resolve, reject }, preparing);
      });
    } finally {
      line.calls -= 1;
      if (line.calls === 0) this.#lines.delete(key);
    }
  }

  #join(line: KeyedAddLine, pending: PendingAdd, preparing: Promise<Addition>): void {
    const fail = (error: unknown): void => {
      leave(line, pending);
      pending.reject(error);
      void this.#drain(line);
    };
    line.waiting.add(pending);
    pending.stopWaiting = pending.deadline.onEnd(fail);
    preparing.then((addition) => {
      pending.addition = addition;
      void this.#drain(line);
    }, fail);
  }

  async #drain(line: KeyedAddLine): Promise<void> {
    if (line.isCommitting) return;
    line.isCommitting = true;
    for (let group = nextGroup(line); group.length > 0; group = nextGroup(line)) {
      for (const pending of group) leave(line, pending);
      await this.#settle(line, group);
    }
    line.isCommitting = false;
  }

  /** The calls have the same timeout and signal, so the first has the earliest deadline. */
  async #settle(line: KeyedAddLine, calls: readonly PreparedAdd[]): Promise<void> {
    const group = rejectLate(calls);
    const [first] = group;
    if (first === undefined) return;
    const callsBefore = this.#callsMade;
    try {
      const additions = group.map(({ addition }) => addition);
      const results = await this.#commit(additions, first.deadline);
      group.forEach(({ resolve }, at) => resolve(results[at] as Added));
    } catch (error) {
      const isNotApplied = error instanceof FlotillaError && error.outcome === 'not_applied';
      if (isNotApplied && !error.retryable && group.length > 1) {
        // The store may have refused one job, such as one that is too large. That must not fail the others.
        for (const one of group) await this.#settle(line, [one]);
      } else if (isNotApplied && hasTimeout(first)) {
        // The others may have time left.
        first.reject(error);
        await this.#settle(line, group.slice(1));
      } else {
        for (const { reject } of group) reject(error);
        if (!hasTimeout(first) && isOutage(error)) rejectWaiting(line, callsBefore, error);
      }
    }
  }
}

function leave(line: KeyedAddLine, pending: PendingAdd): void {
  line.waiting.delete(pending);
  pending.stopWaiting?.();
}

/** The leading calls that can share a transaction. There are none while the first is still being prepared. */
function nextGroup({ waiting }: KeyedAddLine): PreparedAdd[] {
  const group: PreparedAdd[] = [];
  for (const pending of waiting) {
    const { call } = pending.deadline;
    const { timeoutMs, signal } = group[0]?.deadline.call ?? call;
    const hasSameLimits = Object.is(call.timeoutMs, timeoutMs) && Object.is(call.signal, signal);
    if (!isPrepared(pending) || !hasSameLimits || group.length === operationsMax) break;
    group.push(pending);
  }
  return group.slice(0, groupLength(group, costOf));
}

/** Returns the calls that still have the time to commit. */
function rejectLate(calls: readonly PreparedAdd[]): PreparedAdd[] {
  const inTime: PreparedAdd[] = [];
  for (const pending of calls) {
    const { deadline } = pending;
    if (deadline.leftMs < timeoutShareMin * (deadline.call.timeoutMs ?? 0)) pending.reject(deadline.exceeded());
    else inTime.push(pending);
  }
  return inTime;
}

/**
 * Without a `timeoutMs`, a call waits for as long as those ahead of it succeed, so a burst of any size completes. One
 * that has waited through the whole of a failed commit gives up, or an outage would add the store's timeout per call.
 */
function rejectWaiting(line: KeyedAddLine, callsBefore: number, cause: FlotillaError): void {
  const detail = `The job was not added, because it waited for an earlier add of its key, which failed (${cause.code}).`;
  for (const pending of line.waiting) {
    if (pending.callNumber > callsBefore || hasTimeout(pending)) continue;
    leave(line, pending);
    pending.reject(refusal(cause.code, detail, { retryable: true, cause }));
  }
}

function isOutage(error: unknown): error is FlotillaError {
  if (!(error instanceof FlotillaError) || error.code === 'aborted' || error.code === 'closed') return false;
  return error.retryable || error.outcome === 'unknown';
}

function isPrepared(pending: PendingAdd): pending is PreparedAdd {
  return pending.addition !== undefined;
}

function hasTimeout({ deadline }: PendingAdd): boolean {
  return deadline.call.timeoutMs !== undefined;
}

/** A replacement gets a transaction of its own. */
function costOf({ addition }: PreparedAdd): Cost {
  const { id, key = '', text, replace } = addition;
  // The data, the state, the place, the tail, an earlier result and a pointer.
  const keys = replace ? operationsMax : 6;
  return { keys, characters: text.length + 6 * (id.length + key.length) };
}
