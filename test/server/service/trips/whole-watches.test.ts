import { describe, expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import { commit, context, expectType, getOf, idleSink, keysUnder, putOf } from './calls.ts';
import { roundTripMs, startTripCounter, type Scenario, type Scene } from './harness.ts';

const tripsOf = await startTripCounter();

/** From the start of `write` until a watch of whole transactions on the scene's `name` has its first event. */
function untilWatched(write: (scene: Scene) => Promise<void>): Scenario {
  return async (scene) => {
    const { kv, name } = scene;
    const { promise: delivered, resolve } = Promise.withResolvers<undefined>();
    const target: WatchTarget = { type: 'prefix', bytes: Buffer.from(name) };
    const begin = () => ({ ...idleSink, transaction: () => resolve(undefined) });
    const { close } = await expectType(
      'watching',
      kv.watch({ target, from: undefined, transactions: true, begin }, context),
    );
    return () => Promise.race([delivered, write(scene).then(() => delivered)]).finally(close);
  };
}

function withOneWatchedKey(name: string): readonly Operation[] {
  return [name, ...keysUnder(`other/${name}`, 20)].map(putOf);
}

describe('round trips until a watch has a whole transaction', () => {
  it('all its keys are watched', async () => {
    const trips = await tripsOf(untilWatched(({ kv, name }) => commit(kv, keysUnder(name, 20).map(putOf))));
    expect(trips).toEqual({ one: [1, 2], twelve: [5, 8] });
  });

  it('one of its keys is watched', async () => {
    const trips = await tripsOf(untilWatched(({ kv, name }) => commit(kv, withOneWatchedKey(name))));
    expect(trips).toEqual({ one: [1, 2], twelve: [8, 6] });
  });

  // The round waits for those locks. Their release changes no watched key, so no change causes a commit notice for it.
  it('a later transaction reads watched keys', async () => {
    const trips = await tripsOf(
      untilWatched(async ({ kv, name, node }) => {
        const first = commit(kv, withOneWatchedKey(name));
        await sleep(node.servicePorts.clock, 2 * roundTripMs);
        await Promise.all([first, commit(kv, [putOf(`later/${name}`), ...keysUnder(name, 20).map(getOf)])]);
      }),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [9, 7] });
  });
});
