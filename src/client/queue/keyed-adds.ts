/**
 * Commits the concurrent `add` calls for one key in the order in which they were made. They would conflict on the tail
 * of its line, so they take turns, and those that have waited share a transaction.
 */
import { operationsMax } from '../../api/limits.ts';
import type { CallOptions } from '../connect.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { groupLength, type Cost } from './jobs/groups.ts';
import type { NewJob } from './jobs/transitions.ts';
import type { Added } from './types.ts';

export interface Addition extends NewJob {
  readonly replace: boolean;
}

type Commit = (additions: readonly Addition[], call: CallOptions) => Promise<Added[]>;

interface PendingAdd {
  readonly addition: Addition;
  readonly call: CallOptions;
  readonly resolve: (result: Added) => void;
  readonly reject: (error: unknown) => void;
}

interface Line {
  /** Settles when the calls so far have been prepared, and have joined `pending`. */
  prepared: Promise<unknown>;
  readonly pending: PendingAdd[];
  calls: number;
  isCommitting: boolean;
}

export class KeyedAdds {
  readonly #commit: Commit;
  /** By key. A line exists only while it has calls. */
  readonly #lines = new Map<string, Line>();

  constructor(commit: Commit) {
    this.#commit = commit;
  }

  async add(key: string, preparing: Promise<Addition>, call: CallOptions): Promise<Added> {
    const line = this.#lines.get(key) ?? { prepared: Promise.resolve(), pending: [], calls: 0, isCommitting: false };
    this.#lines.set(key, line);
    line.calls += 1;
    try {
      return await new Promise((resolve, reject) => {
        const join = (addition: Addition): void => {
          line.pending.push({ addition, call, resolve, reject });
          if (!line.isCommitting) void this.#drain(line);
        };
        line.prepared = Promise.allSettled([line.prepared, preparing]).then(() => preparing.then(join, reject));
      });
    } finally {
      line.calls -= 1;
      if (line.calls === 0) this.#lines.delete(key);
    }
  }

  async #drain(line: Line): Promise<void> {
    line.isCommitting = true;
    while (line.pending.length > 0) await this.#settle(line.pending.splice(0, groupLength(line.pending, costOf)));
    line.isCommitting = false;
  }

  async #settle(group: readonly PendingAdd[]): Promise<void> {
    try {
      const additions = group.map(({ addition }) => addition);
      const results = await this.#commit(additions, (group[0] as PendingAdd).call);
      group.forEach(({ resolve }, at) => resolve(results[at] as Added));
    } catch (error) {
      // The store may have refused one job, such as one that is too large. That must not fail the others.
      const isRefusal = error instanceof FlotillaError && error.outcome === 'not_applied' && !error.retryable;
      if (isRefusal && group.length > 1) for (const one of group) await this.#settle([one]);
      else for (const { reject } of group) reject(error);
    }
  }
}

/** A call with a timeout or signal of its own gets a transaction of its own, and so does a replacement. */
function costOf({ addition, call }: PendingAdd): Cost {
  const { id, key = '', text, replace } = addition;
  const isAlone = replace || call.timeoutMs !== undefined || call.signal !== undefined;
  // The data, the state, the place, the tail, an earlier result and a pointer.
  const keys = isAlone ? operationsMax : 6;
  return { keys, characters: text.length + 6 * (id.length + key.length) };
}
