import { describe, expect, it } from 'vitest';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import type { WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { prefixQuery } from '../../../tools/simulator/workload/client.ts';
import { context, expectType, fill, idleSink, scanPage, watch } from './calls.ts';
import { startTripCounter } from './harness.ts';

const tripsOf = await startTripCounter();

/** Resolves to the number of events that came before `synced`. */
function listAndWatch(kv: KvService, prefix: string): Promise<number> {
  return new Promise((resolve, reject) => {
    let events = 0;
    const sink: WatchSink = {
      ...idleSink,
      event: () => void (events += 1),
      synced: () => resolve(events),
      end: ({ type }) => reject(new Error(type)),
    };
    const target: WatchTarget = { type: 'prefix', bytes: Buffer.from(prefix) };
    expectType('watching', kv.watch({ target, from: undefined, initial: true, begin: () => sink }, context)).catch(
      reject,
    );
  });
}

describe('round trips of scans and watches', () => {
  it('a page of 10 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 10);
      return async () => expect((await scanPage(kv, name, 1000)).items).toHaveLength(10);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a page of 10 keys with one tag', async () => {
    const trips = await tripsOf(async ({ kv, home }) => {
      await fill(kv, home, 10);
      return async () => expect((await scanPage(kv, home, 1000)).items).toHaveLength(10);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a page of 1,000 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 1000);
      return async () => expect((await scanPage(kv, name, 1000)).items).toHaveLength(1000);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a marked page', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 10);
      return async () => expect((await scanPage(kv, name, 1000, { marked: true })).items).toHaveLength(10);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('the only page of a scan', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 10);
      return async () => expect((await scanPage(kv, name, 1000, { hold: 'always' })).items).toHaveLength(10);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('the first page of a longer scan, which opens its views', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 30);
      return async () => expect((await scanPage(kv, name, 20, { hold: 'always' })).snapshot).toBeDefined();
    });
    expect(trips).toEqual({ one: [2, 2], twelve: [2, 2] });
  });

  it('a stream of 1,000 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 1000);
      const request = { query: prefixQuery(Buffer.from(name)), limit: undefined };
      return async () => {
        const { events } = await expectType('stream', kv.scanStream(request, context, new RequestMemory(kv.memory)));
        let keys = 0;
        for await (const event of events) if (event.type === 'items') keys += event.items.length;
        expect(keys).toBe(1000);
      };
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a count of 1,000 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 1000);
      const request = { range: prefixQuery(Buffer.from(name)), cursor: undefined, mayBeAbandoned: () => false };
      return async () => expect(await kv.count(request, context)).toEqual({ type: 'counted', count: 1000 });
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('the start of a watch of a key', async () => {
    const trips = await tripsOf(
      ({ kv, home }) =>
        () =>
          watch(kv, 'key', home),
    );
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('the start of a watch of a prefix', async () => {
    const trips = await tripsOf(
      ({ kv, name }) =>
        () =>
          watch(kv, 'prefix', name),
    );
    expect(trips).toEqual({ one: [1, 1], twelve: [1, 1] });
  });

  it('a watch that first lists 1,000 keys', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 1000);
      return async () => expect(await listAndWatch(kv, name)).toBe(1000);
    });
    expect(trips).toEqual({ one: [2, 2], twelve: [2, 2] });
  });

  it('a watch that first lists 10 keys, while other keys are written', async () => {
    const trips = await tripsOf(async ({ kv, name }) => {
      await fill(kv, name, 10);
      return async () => {
        const [listed] = await Promise.all([listAndWatch(kv, name), fill(kv, `other/${name}`, 50)]);
        expect(listed).toBe(10);
      };
    });
    expect(trips).toEqual({ one: [2, 2], twelve: [2, 2] });
  });

  it('a page of 200 keys that share a tag below its prefix', async () => {
    const trips = await tripsOf(async ({ kv, name, home }) => {
      await fill(kv, name + home, 200);
      return async () => expect((await scanPage(kv, name, 200)).items).toHaveLength(200);
    });
    expect(trips).toEqual({ one: [1, 1], twelve: [2, 2] });
  });
});
