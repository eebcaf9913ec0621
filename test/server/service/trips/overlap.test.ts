/** A call that arrives while others are in flight must not wait for their round trips. */
import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.ts';
import { batch, commit, context, expectType, getOf, put, putOf, scanPage, watch } from './calls.ts';
import { startTripCounter, type Scenario, type Scene } from './harness.ts';

const tripsOf = await startTripCounter();

const callers = 16;
/** The calls begin within two round trips. */
const apartMs = 7;

const scenarios: Record<string, Scenario> = {
  async gets({ kv, home }) {
    await put(kv, putOf(home));
    return () => batch(kv, [getOf(home)], 'value');
  },
  puts({ kv, home }) {
    return () => put(kv, putOf(home));
  },
  listings({ kv, name }) {
    return () => scanPage(kv, name, 10);
  },
  'starts of watches'({ kv, name }) {
    return () => watch(kv, 'prefix', name);
  },
  'atomic reads'({ kv, home, away }) {
    return () => commit(kv, [getOf(home), getOf(away)]);
  },
  transactions({ kv, home, away }) {
    return () => commit(kv, [putOf(home), putOf(away)]);
  },
  async revokes({ kv, home, away }) {
    const { id } = await expectType('lease', kv.leases.grant({ ttlMs: 600_000, near: Buffer.from(home) }, context));
    await put(kv, { ...putOf(away), lease: id });
    return () => expectType('revoked', kv.leases.revoke(id, context));
  },
};

/** Each caller has keys of its own, in the same partitions. */
function sceneOf(scene: Scene, caller: number | 'lone'): Scene {
  return { ...scene, home: `${scene.home}${caller}/`, away: `${scene.away}${caller}/` };
}

it.each(Object.entries(scenarios))('overlapping %s take no longer than a lone one', async (_, scenario) => {
  await tripsOf(async (scene) => {
    const { clock } = scene.node.servicePorts;
    const timeOf = async (call: () => Promise<unknown>, delayMs: number) => {
      await sleep(clock, delayMs);
      const startedAt = clock.monotonicMs();
      await call();
      return clock.monotonicMs() - startedAt;
    };
    const lone = await scenario(sceneOf(scene, 'lone'));
    const calls = await Promise.all(
      Array.from({ length: callers }, async (_unused, at) => scenario(sceneOf(scene, at))),
    );
    return async () => {
      const loneMs = await timeOf(lone, 0);
      const timesMs = await Promise.all(calls.map((call, at) => timeOf(call, at * apartMs)));
      expect(Math.max(...timesMs) / loneMs).toBeCloseTo(1, 1);
    };
  });
});
