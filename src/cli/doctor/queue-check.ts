/** Whether a work queue has dead letters, or due jobs that nothing will run. */
import { FlotillaError, type Store, type StoreStatus } from '../../client/connect.ts';
import { quickSearchPages, type FoundQueue } from '../../libraries/queue/jobs/discovery.ts';
import { QueueKeys } from '../../libraries/queue/jobs/layout.ts';
import { shellQuote } from '../../base/platform.ts';
import { findReadableQueues, mapQueues, pathOf, queueOf, storeOf } from '../queue/find.ts';
import { formatWait, jobCount } from '../queue/lines.ts';
import { orOk, skip, warn, type Check, type Finding } from './finding.ts';
import type { QueueObservation, ObservedQueue } from './observation.ts';

/** An application may have a queue for each tenant. */
const findingsMax = 10;
/** A deployment leaves a queue without workers for a while. */
const stuckAfterMs = 5 * 60_000;

export async function observeQueues(store: Store, { partitions }: StoreStatus): Promise<QueueObservation> {
  // A listing would wait for its whole timeout, and the other findings are urgent then.
  if (partitions.some(({ leader }) => leader === null))
    return { type: 'unavailable', reason: 'a partition has no leader' };
  try {
    const { queues, skipped } = await findReadableQueues(store, { pagesMax: quickSearchPages });
    const observed = await mapQueues(queues, (found) => observeQueue(store, found));
    return { type: 'read', queues: observed, isPartial: skipped.length > 0 };
  } catch (error) {
    if (error instanceof FlotillaError) return { type: 'unavailable', reason: error.detail };
    throw error;
  }
}

/** Counting the waiting jobs may read them all, so only a queue without workers is asked for its status. */
async function observeQueue(store: Store, found: FoundQueue): Promise<ObservedQueue> {
  const queue = queueOf(store, found);
  const deadPrefix = new QueueKeys(found.name).prefix('dead');
  const [dead, workers] = await Promise.all([
    storeOf(store, found).count(deadPrefix, { consistency: 'latest' }),
    queue.workers(),
  ]);
  const status = workers.length === 0 ? await queue.status() : undefined;
  const isStuck = status?.oldestWaitMs !== undefined && status.oldestWaitMs >= stuckAfterMs && !status.paused;
  const stuck = isStuck ? { jobs: status.counts.waiting, waitMs: status.oldestWaitMs } : undefined;
  return { path: pathOf(found), dead, stuck };
}

export const queues: Check = ({ queues: observed }) => {
  if (observed?.type === 'unavailable')
    return [skip(observed.reason, 'Run "flotilla queue list" once keys can be listed.')];
  const found = observed?.queues ?? [];
  const findings = found.flatMap(findingsOf);
  if (findings.length > findingsMax) {
    const rest = warn(`and ${findings.length - findingsMax} more problems`, 'See "flotilla queue list".');
    return [...findings.slice(0, findingsMax), rest];
  }
  const seen =
    found.length === 0
      ? 'none that this token can read'
      : `${jobCount(found.length, 'queue')}, no dead letters or stuck jobs`;
  return orOk(findings, observed?.isPartial === true ? `${seen}; large folders were not searched` : seen);
};

function findingsOf({ path, dead, stuck }: ObservedQueue): Finding[] {
  const word = (path.startsWith('-') ? '-- ' : '') + shellQuote(path);
  const findings: Finding[] = [];
  if (dead > 0) {
    const advice = `See why with "flotilla queue jobs --state dead ${word}", and then retry or clear them.`;
    findings.push(warn(`${path}: ${jobCount(dead, 'dead letter')}`, advice));
  }
  if (stuck !== undefined) {
    const message = `${path}: ${jobCount(stuck.jobs, 'due job')} and no worker; the oldest has waited ${formatWait(stuck.waitMs)}`;
    findings.push(warn(message, 'Start the process that calls work() on this queue.'));
  }
  return findings;
}
