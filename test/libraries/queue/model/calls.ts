/** The calls of producers and operators, each with its effect on the model. */
import assert from 'node:assert/strict';
import type { ClearOptions, Queue } from '../../../../src/libraries/queue/queue.ts';
import type { ModelJob } from './model.ts';
import { sleep } from './simulated-store.ts';
import { stateAt, type ObservedJobs } from './stored-jobs.ts';
import type { World } from './world.ts';

/** A call that also works within a transaction. */
export interface Change {
  readonly name: string;
  readonly make: (jobs: Pick<Queue<string>, 'add' | 'cancel'>) => Promise<boolean>;
  readonly step: () => boolean;
}

// There are few of each, so that calls collide.
const ids = Array.from({ length: 24 }, (_, n) => `id-${n}`);
const keys = ['red', 'green', 'blue'];
export const scheduleNames = ['poll', 'report'];

export function randomChanges(world: World, count: number): Change[] {
  return Array.from({ length: count }, () => (world.random.chance(0.85) ? addition(world) : cancellation(world)));
}

function addition(world: World): Change {
  const { random, model } = world;
  const data = random.hex(12);
  const notBeforeMs = Date.now() + random.pick([0, 0, 0, 0, 20, 100, 800]);
  const options = {
    ...(random.chance(0.6) && { id: random.pick(ids), replace: random.chance(0.4) }),
    ...(random.chance(0.6) && { key: random.pick(keys) }),
    ...(notBeforeMs > Date.now() && { delay: new Date(notBeforeMs) }),
  };
  return {
    name: `add ${JSON.stringify(options)}`,
    make: async (jobs) => (await jobs.add(data, options)).added,
    step() {
      const id = options.id ?? [...world.stored.values()].find((job) => job.data === data)?.id;
      assert(id !== undefined, 'the job was not stored');
      if (options.replace === true) model.remove(id);
      return model.add({ id, data, key: options.key, notBeforeMs });
    },
  };
}

function cancellation(world: World): Change {
  const id = someId(world, world.model.jobs);
  return { name: `cancel ${id}`, make: (jobs) => jobs.cancel(id), step: () => world.model.remove(id) };
}

function someId({ random }: World, likely: readonly ModelJob[]): string {
  return random.pick([random.pick(ids), ...likely.map(({ id }) => id)]);
}

export function addOrCancel(world: World): Promise<void> {
  const [{ name, make, step }] = randomChanges(world, 1) as [Change];
  return world.call(name, ({ jobs }) => make(jobs), step);
}

export function transaction(world: World): Promise<void> {
  const changes = randomChanges(world, world.random.whole(2, 4));
  return world.call(
    `transaction of ${changes.map(({ name }) => name).join(', ')}`,
    ({ store, jobs }) => store.transaction((tx) => Promise.all(changes.map(({ make }) => make(jobs.in(tx))))),
    () => changes.map(({ step }) => step()),
  );
}

export function retryOrDiscard(world: World): Promise<void> {
  const { random, model } = world;
  const deadLetters = model.jobs.filter(({ phase }) => phase === 'dead');
  const id = someId(world, deadLetters);
  const method = random.pick(['retry', 'discard'] as const);
  return world.call(
    `${method} ${id}`,
    ({ jobs }) => jobs[method](id),
    () => model[method](id),
  );
}

export async function pauseAndResume(world: World): Promise<void> {
  for (const method of ['pause', 'resume'] as const) {
    await world.call(
      method,
      ({ jobs }) => jobs[method](),
      () => void (world.model.isPaused = method === 'pause'),
    );
    await sleep(world.random.whole(0, 150));
  }
}

export function schedule(world: World): Promise<void> {
  const { random, model } = world;
  const name = random.pick(scheduleNames);
  const every = random.pick(['30ms', '200ms']);
  return world.call(
    `schedule ${name} every ${every}`,
    ({ jobs }) => jobs.schedule(name, { every, data: name }),
    ({ startedAtMs }) => {
      model.schedules.add(name);
      const job = model.occurrenceOf(name);
      const isReplaceable = job?.attempts === 0 && job.notBeforeMs > startedAtMs;
      if (isReplaceable && !world.stored.has(job.id)) model.remove(job.id);
    },
  );
}

export function unschedule(world: World, name = world.random.pick(scheduleNames)): Promise<void> {
  return world.call(
    `unschedule ${name}`,
    ({ jobs }) => jobs.unschedule(name),
    () => world.model.unschedule(name),
  );
}

export async function clear(
  world: World,
  state: ClearOptions['state'] = world.random.pick(['waiting', 'delayed', 'delayed', 'dead']),
): Promise<void> {
  const start = { stored: world.stored, atMs: Date.now() };
  let cleared = 0;
  const { jobs } = world.client(`clear ${state}`, ({ before, startedAtMs }) => {
    for (const job of before.values()) {
      if (world.stored.has(job.id)) continue;
      // A job may become due while the transaction is in flight. No commit can compare the time.
      const states = [stateAt(job, startedAtMs), stateAt(job, Date.now())];
      assert(states.includes(state), `${job.id} was deleted, although it was ${states[0]}`);
      assert(job.schedule === undefined, `${job.id} was deleted, although it belongs to a schedule`);
      world.model.remove(job.id);
      cleared += 1;
    }
  });
  assert.equal(await jobs.clear(state === 'delayed' ? { state, retries: true } : { state }), cleared);
  assertNoneMissed(world, start, state);
}

export async function retryAll(world: World): Promise<void> {
  const { model } = world;
  const start = { stored: world.stored, atMs: Date.now() };
  const overtaken = new Set<ModelJob>();
  let retried = 0;
  const { jobs } = world.client('retryAll', () => {
    const deadLetters = model.jobs.filter(({ phase }) => phase === 'dead');
    for (const [at, job] of deadLetters.entries()) {
      if (world.stored.get(job.id)?.folder === 'dead') continue;
      assert(job.key === undefined || !overtaken.has(job), `${job.id} was retried after a later job of its key`);
      for (const earlier of deadLetters.slice(0, at)) if (earlier.key === job.key) overtaken.add(earlier);
      model.retry(job.id);
      retried += 1;
    }
  });
  assert.equal(await jobs.retryAll(), retried);
  assertNoneMissed(world, start, 'dead');
}

/** A bulk call may miss a job that changes meanwhile, but not one that is in the state from start to end. */
function assertNoneMissed(world: World, start: { stored: ObservedJobs; atMs: number }, state: string): void {
  for (const job of start.stored.values()) {
    if (job.schedule !== undefined || world.stored.get(job.id)?.etag !== job.etag) continue;
    assert(stateAt(job, start.atMs) !== state || stateAt(job, Date.now()) !== state, `${job.id} is still ${state}`);
  }
}
