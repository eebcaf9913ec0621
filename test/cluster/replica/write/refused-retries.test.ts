/** A leader that cannot accept writes must not report "not applied" for a request that it knows. */
import { expect, test } from 'vitest';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import type { Dedup } from '../../../../src/core/kv/types.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { named, put, transaction } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

const dedup = named('once');
const batchOf = (...keys: string[]): Command => ({
  type: 'batch',
  items: keys.map((key) => ({ operation: put(key, 'x'), dedup: named(key) })),
});

async function start() {
  const world = await World.start(['n1', 'n2', 'n3']);
  await world.elect('n1');
  return { world, fillDisk: () => world.lowDisks.set('n1' as NodeId, 'full') };
}

test('the retry of an applied write gets its result, without a log entry', async () => {
  const { world, fillDisk } = await start();
  world.propose('n1', put('a', 'x'), { dedup });
  await world.settle();
  fillDisk();
  expect(world.propose('n1', put('a', 'x'), { dedup }).outcomes).toMatchObject([
    { type: 'done', replayed: true, result: { type: 'put', created: true } },
  ]);
  const reused = { ...dedup, digest: Buffer.alloc(dedup.digest.length, 0xee) };
  expect(world.propose('n1', put('a', 'y'), { dedup: reused }).outcomes).toMatchObject([
    { replayed: false, result: { type: 'key_reused' } },
  ]);
});

test('the retry of a transaction across partitions gets its result at the first step', async () => {
  const { world, fillDisk } = await start();
  const share = transaction(put('a', 'x')) as TransactionCommand;
  world.propose('n1', share, { dedup });
  await world.settle();
  fillDisk();
  const options = { id: { home: 1, revision: 0 }, timeoutMs: 1000, readBytesMax: 100, waits: true, failsEarly: true };
  const prepare = (request: Dedup): Command => ({ type: 'two_phase', step: 'prepare', share, request, ...options });
  expect(world.propose('n1', prepare(dedup)).outcomes).toMatchObject([
    { type: 'done', replayed: true, result: { type: 'transaction', succeeded: true } },
  ]);
  expect(world.propose('n1', prepare(named('new'))).outcomes).toMatchObject([{ type: 'disk_full' }]);
});

test('the retry of a write in flight reports that', async () => {
  const { world, fillDisk } = await start();
  world.propose('n1', put('a', 'x'), { dedup });
  fillDisk();
  expect(world.propose('n1', put('a', 'x'), { dedup }).outcomes).toMatchObject([{ type: 'in_progress' }]);
});

test('a batch is refused only if none of it was applied', async () => {
  const { world, fillDisk } = await start();
  world.propose('n1', batchOf('a', 'b'));
  await world.settle();
  fillDisk();
  const results = [{ type: 'put' }, { type: 'put' }];
  expect(world.propose('n1', batchOf('a', 'b')).outcomes).toMatchObject([{ result: { type: 'batch', results } }]);
  expect(world.propose('n1', batchOf('a', 'c')).outcomes).toMatchObject([{ type: 'unknown' }]);
  expect(world.propose('n1', batchOf('c', 'd')).outcomes).toMatchObject([{ type: 'disk_full' }]);
});

test('a batch is not refused while one of its requests is in flight', async () => {
  const { world, fillDisk } = await start();
  world.propose('n1', batchOf('b'));
  fillDisk();
  expect(world.propose('n1', batchOf('a', 'b')).outcomes).toMatchObject([{ type: 'in_progress' }]);
});
