/** The operations on one key take effect in request order, although the partition refuses some of their steps. */
import { expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { Lineage } from '../../../../src/cluster/replica/lineage.ts';
import type { Operation } from '../../../../src/core/kv/commands/table.ts';
import { runBatch } from '../../../../src/server/service/batch/run.ts';
import { dedupFor } from '../../../../src/server/service/idempotency.ts';
import { del, get, Partition, put } from '../../../core/kv/partition.ts';
import { applyTo, p1, serve, stepOf } from '../scripted-ports.ts';

function run(operations: readonly Operation[], execute: (request: KvRequest) => KvOutcome) {
  return runBatch(operations, {
    partitionOf: () => p1,
    execute: (request) => Promise.resolve(execute(request)),
    replan: () => Promise.resolve(true),
    maybeReserve: () => true,
    dedupOf: dedupFor('key'),
    commandBytesMax: 2 ** 20,
    readBytesMax: 2 ** 20,
    readSlots: { max: 4, used: 0 },
    failOnStall: false,
  });
}

test.each<[string, KvOutcome]>([
  ['a lock that is released right afterwards', { type: 'conflict', partition: p1, stalled: true }],
  ['a split', { type: 'no_leader', partition: p1, detail: 'moved', moved: {} as Lineage }],
])('a write that is refused because of %s is not overtaken by the next write of its key', async (_, refusal) => {
  const partition = new Partition();
  const refusals = [refusal];
  await run([put('k', 'first'), put('k', 'second')], (request) => refusals.shift() ?? applyTo(partition, request));
  expect(partition.value('k')).toBe('second');
});

test('on a full disk, a get does not see the delete that another attempt sends after its placeholder', async () => {
  const partition = new Partition();
  partition.apply(put('k', 'v'));
  const [read] = await run([get('k'), del('k')], (request) => {
    if (request.type === 'read') return serve(partition, request);
    if (stepOf(request) === 'batch') return { type: 'disk_full', partition: p1, detail: 'the disk is full' };
    const placed = applyTo(partition, request);
    // The other attempt finds the get recorded, and continues after it.
    partition.apply(del('k'));
    return placed;
  });
  expect(read).toMatchObject({ result: { type: 'value' } });
});
