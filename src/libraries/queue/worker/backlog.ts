/**
 * A worker's view of the first waiting jobs of one shard. Scans extend it and the watch keeps it current, so a worker
 * reads each key once, however many jobs are waiting, and does not step over the deleted keys of finished ones.
 *
 * It is only a hint, because a claim compares the job's key. It must not lack a job, though: every waiting key up to
 * `#through` is in the view, is being claimed, or has an event on its way.
 */
import type { Page, ScanEntry, WatchChange } from '../../../client/connect.ts';
import { dueAtOfKey, idOfKey, stateOf, type StoredState } from '../jobs/layout.ts';

/** A job's waiting key. */
export interface Candidate {
  readonly key: string;
  readonly etag: string;
  readonly id: string;
  readonly dueAtMs: number;
  readonly state: StoredState;
}

/** With fewer jobs in view, a scan fetches more. */
export const candidatesMin = 50;
const candidatesMax = 300;
const afterAllKeys = '\uffff';

export class Backlog {
  /** In key order, which is the order of due times. */
  candidates: Candidate[] = [];
  #through = '';
  /** The events that arrive during a scan. They may be newer than its result, so they are applied after it. */
  #held: WatchChange[] | undefined;

  get isShort(): boolean {
    return this.#through !== afterAllKeys && this.candidates.length < candidatesMin;
  }

  /** Extends the view by a page, or with `restart` replaces it by the first page. */
  async load(restart: boolean, read: (after: string) => Promise<Page>): Promise<void> {
    const held: WatchChange[] = [];
    this.#held = held;
    try {
      const { entries, cursor } = await read(restart ? '' : this.#through);
      if (restart) this.candidates = [];
      this.#through = cursor === undefined ? afterAllKeys : (entries.at(-1)?.keyText ?? '');
      for (const entry of entries) this.#insert(entry);
    } finally {
      this.#held = undefined;
      for (const event of held) this.apply(event);
    }
  }

  apply(change: WatchChange): void {
    this.#held?.push(change);
    if (change.type !== 'put') this.remove(change.keyText);
    // During a scan, a put could overflow the view, and the scan would not return the jobs that it drops.
    else if (this.#held === undefined) this.#insert(change);
  }

  /** Returns the position that the key had, or would have. */
  remove(key: string): number {
    const at = this.candidates.findLastIndex((candidate) => candidate.key < key) + 1;
    if (this.candidates[at]?.key === key) this.candidates.splice(at, 1);
    return at;
  }

  #insert({ keyText: key, etag, text }: Pick<ScanEntry, 'keyText' | 'etag' | 'text'>): void {
    if (key > this.#through) return;
    const dueAtMs = dueAtOfKey(key);
    if (Number.isNaN(dueAtMs)) return;
    const at = this.remove(key);
    this.candidates.splice(at, 0, { key, etag, id: idOfKey(key), dueAtMs, state: stateOf(text()) });
    if (this.candidates.length <= candidatesMax) return;
    this.candidates.pop();
    this.#through = (this.candidates.at(-1) as Candidate).key;
  }
}
