/** Reads of large values take turns in the scheduler. */
import { expect, test } from 'vitest';
import { get } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

/** A leader that has read a large value once. Its scheduler gives turns only when the test says so. */
async function leader() {
  const world = await World.start();
  await world.elect('n1');
  world.put('n1', 'large', 'x'.repeat(400_000));
  world.put('n1', 'small', 'x');
  await world.settle();
  world.get('n1', 'large');
  await world.settle();
  const turns: { cost: number; give: (refusal?: string) => void }[] = [];
  world.takeTurn = (cost) => new Promise((give) => turns.push({ cost, give }));
  const asked = world.get('n1', 'large');
  await world.settle();
  const outcome = async (): Promise<string | undefined> => {
    await new Promise((resolve) => setImmediate(resolve));
    return asked.outcomes[0]?.type;
  };
  return { world, turns, outcome };
}

test('a large get waits for its turn, and a small one does not', async () => {
  const { world, turns, outcome } = await leader();
  const small = world.get('n1', 'small');
  await world.settle();
  expect([small.outcomes[0]?.type, await outcome()]).toEqual(['value', undefined]);
  expect(turns.map(({ cost }) => cost)).toEqual([97]);
  turns[0]?.give();
  expect(await outcome()).toBe('value');
});

test('it is refused if its turn does not come', async () => {
  const { turns, outcome } = await leader();
  turns[0]?.give('it is full');
  expect(await outcome()).toBe('overloaded');
});

test('it does not read a replica that has stopped meanwhile', async () => {
  const { world, turns, outcome } = await leader();
  world.node('n1').stop();
  turns[0]?.give();
  expect(await outcome()).toBe('not_leader');
});

test('a collection does not read a replica that has stopped while it waited for its turn', async () => {
  const { world, turns } = await leader();
  const share = { type: 'transaction', compare: [], then: [get('large')], otherwise: [] } as const;
  const { outcomes } = world.read('n1', { type: 'collect', share, readBytesMax: 1e6, previous: undefined });
  await world.settle();
  world.node('n1').stop();
  turns[1]?.give();
  await world.settle();
  expect(outcomes).toMatchObject([{ type: 'not_leader' }]);
});

test('a stale read waits too', async () => {
  const { world } = await leader();
  const before = (key: string) => world.node('n1').beforeStaleRead(Buffer.from(key), world.now + 1000);
  expect([before('large') instanceof Promise, before('small')]).toEqual([true, undefined]);
});
