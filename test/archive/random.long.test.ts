/** Random histories of a modelled cluster and its backup processes. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { dayMs, TestArchive } from './fake-cluster.ts';

test('every point has the state of its cut, through crashes, failed writes, a second process and clock changes', async () => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e');
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ put: key, ttlMs: fc.constantFrom(0, 0, 1500, 5 * dayMs) }) },
    { weight: 1, arbitrary: fc.record({ delete: key }) },
    { weight: 2, arbitrary: fc.record({ passMs: fc.constantFrom(1000, dayMs) }) },
    { weight: 1, arbitrary: fc.record({ jumpMs: fc.constantFrom(-3_600_500, 3_600_500) }) },
    { weight: 6, arbitrary: fc.record({ writers: fc.subarray([0, 1], { minLength: 1 }), failingWrite: fc.nat(8) }) },
    { weight: 1, arbitrary: fc.constantFrom({ restart: 0 }, { restart: 1 }, { compact: true }) },
  );
  const property = fc.property(fc.array(step, { minLength: 25, maxLength: 25 }), async (steps) => {
    const archive = new TestArchive({ keepMs: 2 * dayMs });
    const { cluster, folder } = archive;
    const writers = [archive.writer, archive.newWriter()];
    const write = folder.store.write.bind(folder.store);
    let writesUntilFailure = Infinity;
    folder.store.write = (...given) =>
      writesUntilFailure-- === 0 ? Promise.reject(new Error('full')) : write(...given);
    for (const [at, one] of steps.entries()) {
      if ('put' in one) cluster.put(one.put, String(at), one.ttlMs);
      if ('delete' in one) cluster.delete(one.delete);
      if ('passMs' in one) cluster.pass(one.passMs);
      if ('jumpMs' in one) cluster.wallMs += one.jumpMs + 17 * at;
      if ('compact' in one) cluster.compact();
      if ('restart' in one) writers[one.restart] = archive.newWriter();
      if (!('writers' in one)) continue;
      writesUntilFailure = one.failingWrite;
      await Promise.allSettled(one.writers.map((number) => writers[number]!.round()));
      await Promise.all(writers.map((writer) => writer.settled()));
    }
    writesUntilFailure = Infinity;
    archive.writer = writers[0]!;
    const newest = await archive.point();
    expect((await archive.restore()).state).toEqual(cluster.states.get(newest));
    const { errors, times } = await archive.verify();
    expect(errors).toEqual([]);
    for (const timeMs of new Set(times))
      expect((await archive.restore(timeMs)).state).toEqual(cluster.states.get(timeMs));
  });
  await fc.assert(property, { numRuns: 20 });
});
