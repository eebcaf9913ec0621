import { describe, expect, it } from 'vitest';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { formatMark, type ScanMark } from '../../../../src/server/service/scan/mark.ts';
import { commit, fill, getOf, keysUnder, putOf, scanPage } from './calls.ts';
import { startTripCounter } from './harness.ts';

const tripsOf = await startTripCounter();

async function markOfTenKeys(kv: KvService, prefix: string): Promise<string> {
  await fill(kv, prefix, 10);
  const { mark } = await scanPage(kv, prefix, 100, { marked: true });
  return formatMark(mark as ScanMark);
}

describe('round trips of transactions', () => {
  it('writes with one tag', async () => {
    const trips = await tripsOf(
      ({ kv, home }) =>
        () =>
          commit(kv, [putOf(`${home}a`), putOf(`${home}b`)]),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('writes with two tags', async () => {
    const trips = await tripsOf(
      ({ kv, home, away }) =>
        () =>
          commit(kv, [putOf(home), putOf(away)]),
    );
    expect(trips).toEqual({ one: [1, 2], twelve: [3, 6] });
  });

  it('writes in many partitions and a range', async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      const mark = await markOfTenKeys(kv, home);
      return () => commit(kv, keysUnder(name, 50).map(putOf), [mark]);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [7, 5] });
  });

  it('reads with one tag', async () => {
    const trips = await tripsOf(
      ({ kv, home }) =>
        () =>
          commit(kv, [getOf(`${home}a`), getOf(`${home}b`)]),
    );
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('reads with two tags', async () => {
    const trips = await tripsOf(
      ({ kv, home, away }) =>
        () =>
          commit(kv, [getOf(home), getOf(away)]),
    );
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a write and a range with one tag', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      const mark = await markOfTenKeys(kv, home);
      return () => commit(kv, [putOf(home)], [mark]);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [1, 2] });
  });

  it('a write and a range without a tag', async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      const mark = await markOfTenKeys(kv, name);
      return () => commit(kv, [putOf(home)], [mark]);
    });
    expect(trips).toEqual({ one: [1, 2], twelve: [3, 5] });
  });

  it('a read and a range', async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      const mark = await markOfTenKeys(kv, name);
      return () => commit(kv, [getOf(home)], [mark]);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });
});
