/** A page with lease marks shows one moment, whatever is applied while storage reads it. */
import { expect, test } from 'vitest';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import { del, put, touch, transaction } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

test.each<[string, (lease: LeaseId) => Command]>([
  ['a rename', () => transaction(del('plain'), put('renamed', 'v'))],
  ['a transfer', () => transaction(put('leased', 'less'), put('plain', 'more'))],
  ['a lease that moves to another key', (lease) => transaction(put('leased', 'v'), put('plain', 'v', { lease }))],
  ['a touch', () => transaction(touch('plain', 5000))],
])('%s during the read is not seen', async (_, change) => {
  const world = await World.start(['n1', 'n2', 'n3']);
  const leader = await world.elect('n1');
  world.propose('n1', { type: 'lease', step: 'grant', home: 1, ttlMs: 60_000, owner: '' });
  await world.settle();
  const lease = { home: 1, revision: leader.machineState().appliedIndex };
  world.propose('n1', transaction(put('leased', 'v', { lease }), put('plain', 'v')));
  await world.settle();

  const storage = world.storage('n1');
  const values = storage.values.bind(storage);
  let resume: (() => void) | undefined;
  storage.values = async (...read) => {
    const page = await values(...read);
    await new Promise<void>((resolve) => (resume = resolve));
    return page;
  };
  const { outcomes } = world.range('n1', { markLeased: true });
  await world.settle();
  await expect.poll(() => resume).toBeDefined();
  const changed = world.propose('n1', change(lease));
  await world.settle();
  expect(changed.outcomes).toMatchObject([{ type: 'done' }]);
  resume?.();

  await expect.poll(() => outcomes[0]?.type).toBe('values');
  const { page } = outcomes[0] as Extract<(typeof outcomes)[number], { type: 'values' }>;
  const shown = page.values.map(({ key, record, leased }) => [
    String(key),
    String(record.value),
    record.expiresAt,
    leased,
  ]);
  expect(shown).toEqual([
    ['leased', 'v', 0, true],
    ['plain', 'v', 0, undefined],
  ]);
});
