/**
 * A worker's view of the first waiting jobs of one shard. Scans extend it and the watch keeps it current, so a worker
 * reads each key once, however many jobs are waiting, and does not step over the deleted keys of finished ones.
 *
 * It is only a hint, because a claim compares the job's key. It must not lack a job, though: every waiting key up to
 * `#through` is in the view, is being claimed, or has an event on its way.
 */
import type { Page, ScanEntry, WatchChange } from '../connect.ts';
import { dueAtOfKey, idOfKey, stateOf, type JobState } from './layout.ts';

export type Candidate = Readonly<{ key: string; etag: string; id: string; dueAtMs: number; state: JobState }>;

/** Racing workers choose among this many jobs of a shard. With fewer in view, a scan fetches more. */
const choicesMax = 50;
const candidatesMax = 300;
const afterAllKeys = '\uffff';

export class Backlog {
  /** In key order, which is the order of due times. */
  candidates: Candidate[] = [];
  #through = '';
  /** The events that arrive during a scan. They may be newer than its result, so they are applied after it. */
  #held: WatchChange[] | undefined;

  get isShort(): boolean {
    return this.#through !== afterAllKeys && this.candidates.length < choicesMax;
  }

  /** Extends the view by a page, or with `restart` replaces it by the first page. */
  async load(restart: boolean, read: (after: string) => Promise<Page>): Promise<void> {
    const held: WatchChange[] = [];
    this.#held = held;
    try {
      const { entries, cursor } = await read(restart ? '' : this.#through);
      if (restart) this.candidates = [];
      this.#through = cursor === undefined ? afterAllKeys : (entries.at(-1)?.keyText ?? '');
      for (const entry of entries) this.apply(entry);
    } finally {
      this.#held = undefined;
      for (const event of held) this.apply(event);
    }
  }

  apply(change: WatchChange | ScanEntry): void {
    const { keyText: key, etag } = change;
    if (this.#held !== undefined && 'type' in change) {
      this.#held.push(change);
      // A put could overflow the view, and the scan would not return the jobs that it drops.
      if (change.type === 'put') return;
    }
    if (key > this.#through) return;
    const at = this.candidates.findLastIndex((each) => each.key < key) + 1;
    if (this.candidates[at]?.key === key) this.candidates.splice(at, 1);
    const dueAtMs = dueAtOfKey(key);
    if (!('text' in change) || Number.isNaN(dueAtMs)) return;
    this.candidates.splice(at, 0, { key, etag, id: idOfKey(key), dueAtMs, state: stateOf(change.text()) });
    if (this.candidates.splice(candidatesMax).length > 0) this.#through = this.candidates.at(-1)?.key ?? '';
  }
}

/** Removes the oldest job that may run from its backlog, or with `atRandom` one of the first of a random shard. */
export function takeJob<Of extends { readonly backlog: Backlog }>(
  shards: readonly Of[],
  mayRun: (job: Candidate) => boolean,
  atRandom: boolean,
): { readonly shard: Of; readonly job: Candidate } | undefined {
  const heads = shards.flatMap((shard) => {
    const job = shard.backlog.candidates.find(mayRun);
    return job === undefined ? [] : [{ shard, job }];
  });
  heads.sort(({ job: one }, { job: other }) => one.dueAtMs - other.dueAtMs || (one.id < other.id ? -1 : 1));
  const pick = <Choice>(choices: Choice[]) => choices[atRandom ? Math.floor(Math.random() * choices.length) : 0];
  const head = pick(heads);
  if (head === undefined) return undefined;
  const { candidates } = head.shard.backlog;
  const job = pick(candidates.slice(0, choicesMax).filter(mayRun)) ?? head.job;
  candidates.splice(candidates.indexOf(job), 1);
  return { shard: head.shard, job };
}
