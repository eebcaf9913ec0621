/** Workers whose handlers return, throw or commit further changes. A job must end as its handler has decided. */
import assert from 'node:assert/strict';
import { hasCode } from '../../../../src/client/flotilla-error.ts';
import type { Job, Worker } from '../../../../src/libraries/queue/queue.ts';
import { randomChanges, type Change } from './calls.ts';
import type { ModelJob } from './model.ts';
import { sleep, type Commit } from './simulated-store.ts';
import type { World } from './world.ts';

interface HandlerRun {
  hasStarted?: true;
  hasReturned?: true;
  failedAtMs?: number;
  /** The calls that its `commit` makes. */
  changes?: readonly Change[];
}

const plannedError = new Error('The handler has failed.');
/** Every `commit` writes its job's id to this key. */
const receiptKey = 'receipt';

export function startWorker(world: World, name: string): Worker {
  const { random, model } = world;
  const claims = new Map<ModelJob, HandlerRun>();
  const { jobs } = world.client(name, step);

  function step({ writes }: Commit): void {
    const committedId = writes.get(receiptKey);
    if (committedId !== undefined) return complete(committedId);
    for (const job of [...model.jobs]) {
      const isActive = world.stored.get(job.id)?.folder === 'active';
      if (isActive && job.phase !== 'active') {
        model.claim(job);
        claims.set(job, {});
      } else if (!isActive && job.phase === 'active') {
        end(job);
      }
    }
  }

  function complete(id: string): void {
    const job = model.get(id);
    const changes = job && claims.get(job)?.changes;
    assert(changes !== undefined, `${id} has committed without a claim`);
    model.remove(id);
    for (const change of changes) change.step();
  }

  function end(job: ModelJob): void {
    const run = claims.get(job);
    assert(run !== undefined, `${job.id} was ended without a claim`);
    claims.delete(job);
    if (run.hasReturned) model.remove(job.id);
    else if (run.failedAtMs === undefined) model.putBack(job);
    else model.fail(job, run.failedAtMs);
  }

  async function handle({ id, data, attempt, signal, commit }: Job<string>): Promise<void> {
    // A job that has been cancelled since its claim may still start.
    const [, run] =
      [...claims].findLast(([job]) => job.id === id && job.data === data && job.attempts === attempt) ?? [];
    assert(run !== undefined && !run.hasStarted, `${id} has started without a claim of its own`);
    run.hasStarted = true;
    await sleep(random.magnitude(1, 80));
    if (random.chance(0.2)) {
      // It ignores the signal, so the commit itself must notice a lost claim.
      const changes = randomChanges(world, random.whole(0, 2));
      run.changes = changes;
      return commit(async (tx) => {
        tx.set(receiptKey, id);
        for (const { make } of changes) await make(jobs.in(tx));
      });
    }
    signal.throwIfAborted();
    if (random.chance(0.8)) {
      run.failedAtMs = Date.now();
      throw plannedError;
    }
    run.hasReturned = true;
  }

  function onError(error: unknown): void {
    if (error !== plannedError && !hasCode(error, 'claim_lost')) world.fail(error);
  }

  return jobs.work(handle, { concurrency: random.whole(1, 5), onError });
}
