/** Finds and reads the queues that the token may see. */
import { QueueAdmin } from '../../libraries/queue/jobs/admin.ts';
import { findQueues, quickSearchPages, withoutEmptyShards } from '../../libraries/queue/jobs/discovery.ts';
import { QueueKeys } from '../../libraries/queue/jobs/layout.ts';
import type { QueueStatus, WorkerInfo } from '../../libraries/queue/jobs/records.ts';
import type { Key } from '../keys/key.ts';
import type { QueueName } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { useRepeated, type Polled } from '../ui/use-poll.ts';
import { queueStore } from './queue-store.ts';

export interface QueueList {
  readonly queues: readonly QueueName[];
  /** Some keys were not searched. */
  readonly isPartial: boolean;
}

export interface QueueSummary extends QueueStatus {
  readonly workers: readonly WorkerInfo[];
}

/** A job's data is its stored text, so that the page shows it exactly. */
export type Admin = QueueAdmin<string>;

const searchIntervalMs = 15_000;

export const pathOf = ({ namespace, name }: QueueName): Key => (namespace + name) as Key;
export const prefixOf = (queue: QueueName): Key => `${pathOf(queue)}/` as Key;

export function adminOf({ namespace, name }: QueueName, signal?: AbortSignal): Admin {
  return new QueueAdmin(queueStore(namespace, signal), new QueueKeys(name), (text) => text);
}

/** For one round of reads. It sends no request for a shard that is empty at the start. */
export async function readerOf({ namespace, name }: QueueName, signal: AbortSignal): Promise<Admin> {
  const store = await withoutEmptyShards(queueStore(namespace, signal), name);
  return new QueueAdmin(store, new QueueKeys(name), (text) => text);
}

export async function summaryOf(admin: Admin): Promise<QueueSummary> {
  const [status, workers] = await Promise.all([admin.status(), admin.workers()]);
  return { ...status, workers };
}

/** A `quick` search ends after a few pages of keys, and `off` sends nothing. */
export function useQueueList(search: 'quick' | 'everywhere' | 'off'): Polled<QueueList> {
  const { read } = useAccess();
  const subject = search === 'off' ? undefined : JSON.stringify([search, read]);
  const list = (signal: AbortSignal): Promise<QueueList> => listQueues(read, search === 'everywhere', signal);
  return useRepeated(subject, list, { intervalMs: searchIntervalMs, isCostly: true });
}

async function listQueues(grants: readonly Key[], everywhere: boolean, signal: AbortSignal): Promise<QueueList> {
  const store = queueStore('' as Key, signal);
  const widest = [...new Set(grants)].filter(
    (grant) => !grants.some((other) => other !== grant && grant.startsWith(other)),
  );
  const extent = everywhere ? { everywhere } : { pagesMax: quickSearchPages };
  const results = await Promise.all(widest.map((prefix) => findQueues(store, { prefix, ...extent })));
  const queues = results.flatMap((result) => result.queues as QueueName[]);
  return {
    queues: queues.filter((queue) => covers(grants, prefixOf(queue))),
    isPartial: results.some(({ skipped }) => skipped.length > 0),
  };
}
