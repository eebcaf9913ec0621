/** Applies a transition to every job of a range. It is not atomic: a job that moves meanwhile may be left out. */
import { rangesMax, operationsMax } from '../../../api/limits.ts';
import { groupLength, type Cost } from './groups.ts';
import type { QueueKeys } from './layout.ts';
import { isStateKey, locatedAt, type Located } from './locate.ts';
import { pagesOf, type KeyRange, type QueueStore, type QueueTx } from './port.ts';

export interface BulkChange {
  readonly selects: (job: Located) => boolean;
  readonly apply: (tx: QueueTx, job: Located) => Promise<void>;
}

/** Returns the number of jobs that it has changed. */
export async function changeAll(
  store: QueueStore,
  keys: QueueKeys,
  range: KeyRange,
  change: BulkChange,
): Promise<number> {
  let changed = 0;
  for await (const page of pagesOf(store, range)) {
    const jobs = page
      .filter(({ keyText }) => isStateKey(keys, keyText))
      .map((entry) => locatedAt(keys, entry.keyText, entry))
      .filter(change.selects);
    while (jobs.length > 0)
      changed += await changeGroup(store, keys, jobs.splice(0, groupLength(jobs, costOf)), change);
  }
  return changed;
}

/** After a conflict the group is halved, so that workers who keep claiming its first jobs cannot hold up the others. */
async function changeGroup(
  store: QueueStore,
  keys: QueueKeys,
  group: readonly Located[],
  change: BulkChange,
): Promise<number> {
  let runs = 0;
  const changed = await store.transaction(async (tx) => {
    runs += 1;
    if (runs > 1 && group.length > 1) return undefined;
    const values = await Promise.all(group.map(({ key }) => tx.get(key)));
    const current = group.flatMap(({ key }, at) => (values[at] === undefined ? [] : locatedAt(keys, key, values[at])));
    const jobs = current.filter(change.selects);
    await applyByLine(tx, jobs, change);
    return jobs.length;
  });
  if (changed !== undefined) return changed;
  const half = Math.ceil(group.length / 2);
  const later = await changeGroup(store, keys, group.slice(half), change);
  return later + (await changeGroup(store, keys, group.slice(0, half), change));
}

/** The jobs of one line change one after another. Different lines share their round trips. */
async function applyByLine(tx: QueueTx, jobs: readonly Located[], { apply }: BulkChange): Promise<void> {
  const lastOfLine = new Map<unknown, Promise<void>>();
  for (const job of jobs) {
    const line = job.state.chain !== undefined && 'key' in job.state.chain ? job.state.chain.key : job;
    const earlier = lastOfLine.get(line) ?? Promise.resolve();
    const applied = earlier.then(() => apply(tx, job));
    lastOfLine.set(line, applied);
  }
  await Promise.all(lastOfLine.values());
}

function costOf({ key, folder, state }: Located): Cost {
  // A job that changes its line may need a scan, of which a transaction can hold fewer than of keys.
  const keys = state.chain === undefined || folder === 'blocked' ? 3 : operationsMax / rangesMax;
  return { keys, characters: keys * key.length };
}
