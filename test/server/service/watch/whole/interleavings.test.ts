/** A watch of whole transactions under generated traffic: each write arrives once, whole, in order and soon. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { catchUpRoundsMax } from '../../../../../src/server/service/watch/whole/whole-stream.ts';
import { Random } from '../../../../tools/simulator/random.ts';
import { Logs, type Reader } from './logs.ts';
import { Writes, type Share, type Write } from './writes.ts';

const partitions = fc.integer({ min: 1, max: 3 });
const shares = fc.uniqueArray(fc.tuple(partitions, fc.constantFrom('a', 'b', 'c', 'd', '_e')), {
  minLength: 1,
  selector: ([partition]) => partition,
});
const actions = fc.oneof(
  { weight: 3, arbitrary: fc.record({ begin: shares, rounds: fc.constantFrom(2, 3) }) },
  { weight: 12, arbitrary: fc.record({ step: fc.nat(20), choice: fc.nat(1) }) },
  { weight: 2, arbitrary: fc.record({ delay: partitions }) },
  { weight: 2, arbitrary: fc.record({ slowLeader: partitions }) },
  { weight: 1, arbitrary: fc.record({ resumeBefore: fc.nat(3) }) },
);

function finishAll(writes: Writes): void {
  for (const write of writes.all) while (write.stages.length > 0) writes.step(write, 0);
}

test('under any interleaving, each write arrives once, whole, and after those of its partitions that preceded it', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(actions, { minLength: 20, maxLength: 150, size: 'max' }),
      fc.constantFrom(1, 2, Infinity),
      async (script, pageEntriesMax) => {
        const logs = new Logs(3);
        logs.pageEntriesMax = pageEntriesMax;
        let reader: Reader = await logs.watch();
        let from = reader.cursor;
        const events: string[][] = [];
        const writes = new Writes(logs);
        for (const action of script) {
          const unfinished = writes.all.filter(({ stages }) => stages.length > 0);
          if ('begin' in action) writes.begin(action.begin, action.rounds);
          if ('step' in action && unfinished.length > 0)
            writes.step(unfinished[action.step % unfinished.length]!, action.choice);
          if ('delay' in action) logs.of(action.delay).isDelayed = !logs.of(action.delay).isDelayed;
          if ('slowLeader' in action)
            logs.of(action.slowLeader).isLeaderSlow = !logs.of(action.slowLeader).isLeaderSlow;
          if ('resumeBefore' in action && reader.outcome === 'watching') {
            // The last events were lost with the connection.
            const kept = Math.max(0, reader.told.length - action.resumeBefore);
            reader.close();
            events.push(...reader.entries.slice(0, kept));
            from = reader.cursors[kept - 1] ?? from;
            reader = await logs.watch({ from });
          }
          await logs.run();
        }
        finishAll(writes);
        for (const partition of [1, 2, 3]) Object.assign(logs.of(partition), { isDelayed: false, isLeaderSlow: false });
        await logs.run(1);
        writes.expectWholeAndInOrder([...events, ...reader.entries]);
      },
    ),
  );
});

test('under any interleaving, a backlog ends in a state that the store had', async () => {
  const steps = fc.oneof(
    { weight: 2, arbitrary: fc.record({ step: fc.nat(20), choice: fc.nat(1) }) },
    { weight: 1, arbitrary: fc.record({ delay: partitions }) },
    { weight: 1, arbitrary: fc.record({ slowLeader: partitions }) },
  );
  // The shares of a transaction arrive within two rounds, so these are too few to give every round a change.
  const count = Math.floor((catchUpRoundsMax - 1) / 2);
  const begun = fc.array(fc.tuple(shares, fc.constantFrom(2, 3)), { minLength: count, maxLength: count });
  const script = fc.array(steps, { minLength: 20, maxLength: 60, size: 'max' });
  await fc.assert(
    fc.asyncProperty(begun, script, partitions, async (transactions, actions, slow) => {
      const logs = new Logs(3);
      const { cursor, close } = await logs.watch();
      close();
      const writes = new Writes(logs);
      for (const transaction of transactions) writes.begin(...transaction);
      logs.of(slow).isLeaderSlow = true;
      const reader = await logs.watch({ from: cursor });
      for (const action of actions) {
        const unfinished = writes.all.filter(({ stages }) => stages.length > 0);
        if ('step' in action && unfinished.length > 0)
          writes.step(unfinished[action.step % unfinished.length]!, action.choice);
        if ('delay' in action) logs.of(action.delay).isDelayed = !logs.of(action.delay).isDelayed;
        if ('slowLeader' in action) logs.of(action.slowLeader).isLeaderSlow = !logs.of(action.slowLeader).isLeaderSlow;
        await logs.run();
      }
      finishAll(writes);
      for (const partition of [1, 2, 3]) Object.assign(logs.of(partition), { isDelayed: false, isLeaderSlow: false });
      await logs.run(1);
      expect(reader.bookmarks.length).toBeGreaterThan(1);
      writes.expectRealState(reader.entries.slice(0, reader.bookmarks[1]));
    }),
    { numRuns: 1000 },
  );
});

const callers = 40;
const keyCount = 300;

test.each([
  { partitions: 3, widths: [2, 3] },
  { partitions: 12, widths: [2] },
  { partitions: 12, widths: [3, 6] },
  { partitions: 48, widths: [4] },
  { partitions: 12, widths: [1, 3] },
])(
  'it keeps up with callers that constantly write $widths of $partitions partitions',
  async ({ partitions: count, widths }) => {
    const random = new Random(count * callers);
    const logs = new Logs(count);
    const reader = await logs.watch();
    const writes = new Writes(logs);
    const begin = (): Write => {
      const chosen = new Set<number>();
      for (const width = random.pick(widths); chosen.size < width;) chosen.add(random.whole(1, count));
      const ordered = [...chosen].sort((one, other) => one - other);
      const keys = ordered.map((partition): Share => [partition, `${random.whole(1, keyCount)}`]);
      return writes.begin(keys, random.pick([2, 2, 3]));
    };
    const running = Array.from({ length: callers }, begin);
    let lagMax = 0;
    while (writes.all.length < 50 * callers) {
      for (let steps = 0; steps < callers; steps += 1) {
        const at = random.whole(0, running.length - 1);
        const write = running[at]!;
        const wasAcknowledged = write.acknowledgedAt < Infinity;
        writes.step(write, random.whole(0, 9));
        // A caller goes on while the participants finish its transaction.
        const isOver = write.stages.length === 0;
        if (!wasAcknowledged && (isOver || write.acknowledgedAt < Infinity)) running.push(begin());
        if (isOver) running.splice(at, 1);
      }
      for (let partition = 1; partition <= count; partition += 1) logs.of(partition).isDelayed = random.chance(0.3);
      await logs.run();
      const applied = writes.all.reduce((sum, { indexes }) => sum + indexes.size, 0);
      lagMax = Math.max(lagMax, applied - reader.entries.flat().length);
    }
    finishAll(writes);
    for (let partition = 1; partition <= count; partition += 1) logs.of(partition).isDelayed = false;
    await logs.run(1);
    writes.expectWholeAndInOrder(reader.entries);
    expect(lagMax).toBeLessThan(reader.entries.flat().length / 3);
  },
);
