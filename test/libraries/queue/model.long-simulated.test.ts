/**
 * Producers, operators and workers use one queue at the same time, and every commit is compared with a model. The store
 * and the clock are simulated, so a run depends only on its seed.
 */
import assert from 'node:assert/strict';
import { performance } from 'node:perf_hooks';
import { afterEach, expect, it, vi } from 'vitest';
import { Random } from '../../tools/simulator/random.ts';
import { seed } from '../../seed.ts';
import * as calls from './model/calls.ts';
import { sleep } from './model/simulated-store.ts';
import { startWorker } from './model/workers.ts';
import { World } from './model/world.ts';

/** In simulated time. */
const busyMs = 10_000;
const drainMsMax = 300_000;

const producerCalls = [calls.addOrCancel, calls.addOrCancel, calls.addOrCancel, calls.transaction];
const operatorCalls = [
  calls.clear,
  calls.retryAll,
  calls.retryOrDiscard,
  calls.pauseAndResume,
  calls.schedule,
  calls.unschedule,
];

const { randomUUID } = vi.hoisted(() => ({ randomUUID: vi.fn<() => string>() }));
vi.mock('node:crypto', async (original) => ({ ...(await original<object>()), randomUUID }));

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it(`the queue follows its model with seed ${seed}, and the run repeats exactly`, async () => {
  expect(await simulate(seed)).toEqual(await simulate(seed));
});

it.each([
  [6, 'clearing the delayed jobs deleted a waiting one'],
  [2, 'retryAll changed the order of a key'],
  [9, 'a job was retried after its schedule had been removed'],
])('seed %i, in which %s', async (kept) => {
  await expect(simulate(kept)).resolves.not.toEqual([]);
});

async function scenario(world: World): Promise<void> {
  const steadyWorker = startWorker(world, 'steady worker');
  await Promise.all([
    ...[150, 300, 300].map((restMsMax) => keepCalling(world, producerCalls, restMsMax)),
    ...[300, 600].map((restMsMax) => keepCalling(world, operatorCalls, restMsMax)),
    keepCalling(world, [workForAWhile], 100),
  ]);

  for (const name of calls.scheduleNames) await calls.unschedule(world, name);
  while (world.model.jobs.some(({ phase }) => phase !== 'dead')) await sleep(100);
  await steadyWorker.stop();
  await calls.clear(world, 'dead');
  const keysLeft = [...world.store.rows.keys()].filter((key) => /^q\/(?!workers|withdrawn)/.test(key));
  assert.deepEqual(keysLeft, []);
}

async function keepCalling(
  world: World,
  choices: ((world: World) => Promise<void>)[],
  restMsMax: number,
): Promise<void> {
  while (Date.now() < busyMs) {
    await world.random.pick(choices)(world);
    await sleep(world.random.whole(0, restMsMax));
  }
}

async function workForAWhile(world: World): Promise<void> {
  const worker = startWorker(world, 'restarting worker');
  await sleep(world.random.whole(100, 2000));
  await worker.stop({ timeoutMs: world.random.pick([0, 1000]) });
}

/** Returns the commits of the run. */
async function simulate(runSeed: number): Promise<string[]> {
  // The library counts the ids that it has generated, so each run loads it again.
  vi.useRealTimers();
  vi.resetModules();
  const { queue } = await import('../../../src/libraries/queue/queue.ts');
  const random = new Random(runSeed, 'library');
  randomUUID.mockImplementation(() => [8, 4, 4, 4, 12].map((digits) => random.hex(digits)).join('-'));
  vi.spyOn(Math, 'random').mockImplementation(random.next);
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
  vi.useFakeTimers({ now: 0 });

  const world = new World(random.stream('calls'), queue);
  const progress = { hasEnded: false };
  scenario(world).then(() => (progress.hasEnded = true), world.fail);
  while (!progress.hasEnded) {
    await vi.advanceTimersByTimeAsync(100);
    if (Date.now() > busyMs + drainMsMax) world.fail(`The queue has not drained: ${JSON.stringify(world.model.jobs)}`);
    if (world.failure !== undefined) throw world.failure;
  }
  return world.trace;
}
