/** Reads a queue's jobs from its keys, as the reference describes them. It shares no code with the library. */
import assert from 'node:assert/strict';
import type { SimulatedStore } from './simulated-store.ts';

export interface ObservedJob {
  readonly id: string;
  readonly data: string;
  readonly folder: string;
  readonly attempts: number;
  readonly key?: string;
  readonly place?: number;
  readonly schedule?: string;
  /** NaN unless the folder is `waiting`. */
  readonly dueAtMs: number;
  /** It changes with every transition of the job. */
  readonly etag: string;
}

export type ObservedJobs = ReadonlyMap<string, ObservedJob>;

const stateKey = /^q\/(blocked|waiting|active|dead)\/(\{q\..\})\/(?:(\d{16})\/)?(?:chained\/)?([^/]+)$/;

export function storedJobs({ rows }: SimulatedStore): ObservedJobs {
  const jobs = new Map<string, ObservedJob>();
  for (const { keyText, etag, text } of rows.values()) {
    const [, folder, tag, due, encodedId = ''] = stateKey.exec(keyText) ?? [];
    if (folder === undefined) continue;
    const id = decodeURIComponent(encodedId);
    const dataRow = rows.get(`q/jobs/${tag}/${encodedId}`);
    assert(dataRow !== undefined, `${id} has no data`);
    assert(!jobs.has(id), `${id} has two states`);
    const data = JSON.parse(dataRow.text()) as string;
    const { attempts = 0, chain } = JSON.parse(text()) as { attempts?: number; chain?: object };
    jobs.set(id, { id, data, folder, attempts, ...chain, dueAtMs: Number(due), etag });
  }
  return jobs;
}

/** The state as the application sees it. */
export function stateAt({ folder, dueAtMs }: ObservedJob, atMs: number): string {
  if (folder === 'blocked') return 'waiting';
  return dueAtMs > atMs ? 'delayed' : folder;
}
