import { describe, expect, it } from 'vitest';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import type { Consistency } from '../../../../src/server/service/stale-reads.ts';
import { outcomeOf } from '../../../tools/simulator/workload/client.ts';
import { batch, context, fill, getOf, keysUnder, put, putOf } from './calls.ts';
import { startTripCounter } from './harness.ts';

const tripsOf = await startTripCounter();

async function get(kv: KvService, key: string, level: Consistency['level']): Promise<void> {
  const consistency = { level, stalenessMsMax: Infinity };
  const outcome = await outcomeOf((caller) => kv.get(Buffer.from(key), consistency, context, caller));
  expect(outcome).toMatchObject({ record: { value: putOf(key).value } });
}

describe('round trips of calls on keys', () => {
  it('a get', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await put(kv, putOf(home));
      return () => get(kv, home, 'linearizable');
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a get that may fall back', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await put(kv, putOf(home));
      return () => get(kv, home, 'fallback');
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a stale get', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await put(kv, putOf(home));
      return () => get(kv, home, 'stale');
    });
    expect(trips).toEqual({ one: [0, 0], twelve: [0, 0] });
  });

  it('a put', async () => {
    const trips = await tripsOf(
      ({ kv, home }) =>
        () =>
          put(kv, putOf(home)),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a delete', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await put(kv, putOf(home));
      const operation = { type: 'delete', key: Buffer.from(home), conditions: unconditional } as const;
      return async () => {
        const outcome = await outcomeOf((caller) => kv.write(operation, context, caller));
        expect(outcome).toMatchObject({ result: { type: 'deleted' } });
      };
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a batch of 100 puts', async () => {
    const trips = await tripsOf(
      ({ kv, name }) =>
        () =>
          fill(kv, name, 100),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [2, 2] });
  });

  it('a batch of 100 gets', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 100);
      return () => batch(kv, keysUnder(name, 100).map(getOf), 'value');
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });
});
