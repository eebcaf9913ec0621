/** The operations on one key take effect in request order, although the partition refuses some of their steps. */
import { expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { Lineage } from '../../../../src/cluster/replica/lineage.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { runBatch } from '../../../../src/server/service/batch/run.ts';
import { dedupFor } from '../../../../src/server/service/idempotency.ts';
import { del, get, Partition, put } from '../../../core/kv/partition.ts';
import { applyTo, noLeader, p1, serve, stepOf, unknown } from '../scripted-ports.ts';

function run(operations: readonly Operation[], execute: (request: KvRequest) => KvOutcome, readBytesMax = 2 ** 20) {
  return runBatch(operations, {
    partitionOf: () => p1,
    execute: (request) => Promise.resolve(execute(request)),
    replan: () => Promise.resolve(true),
    maybeReserve: () => true,
    dedupOf: dedupFor('key'),
    commandBytesMax: 2 ** 20,
    readBytesMax,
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

test.each<[string, Operation[]]>([
  ['the next write of any of its keys', [put('a', '1'), put('b', '1'), del('a'), del('b')]],
  ['a get that would be recorded', [put('k', '1'), get('k'), del('k')]],
  ['the write after its get', [get('k'), del('k')]],
])('an entry that was not recorded is not followed by %s', async (_, operations) => {
  let sent = 0;
  await run(operations, () => {
    sent += 1;
    return noLeader;
  });
  expect(sent).toBe(1);
});

test('on a full disk, a get whose placeholder may be missing fails, and its key is not deleted', async () => {
  const partition = new Partition();
  partition.apply(put('k', 'v'));
  const refusals: KvOutcome[] = [{ type: 'disk_full', partition: p1, detail: 'the disk is full' }, unknown];
  const results = await run([get('k'), del('k')], (request) =>
    request.type === 'read' ? serve(partition, request) : (refusals.shift() ?? applyTo(partition, request)),
  );
  expect([results, partition.value('k')]).toMatchObject([[{ cause: unknown }, { blockedBy: 0 }], 'v']);
});

test('beyond the read limit, the key of a get whose placeholder may be missing is not deleted', async () => {
  const partition = new Partition();
  partition.apply(put('{t}large', 'value'));
  const operations = [get('{t}large'), put('{t}k', 'v'), get('{t}k'), del('{t}k')];
  await run(operations, (request) => (stepOf(request) === 'delete' ? unknown : serve(partition, request)), 1);
  expect(partition.value('{t}k')).toBe('v');
});

test.each<[string, Operation]>([
  ['put', put('k', 'v')],
  ['recorded get', get('k')],
])('a delete that is skipped after a %s with an unknown outcome is reported as not applied', async (_, first) => {
  const results = await run([first, del('k')], () => unknown);
  expect(results).toMatchObject([{ cause: unknown }, { cause: { type: 'no_leader' }, blockedBy: 0 }]);
});

test('a delete that an attempt in progress may still send is not reported as not applied', async () => {
  const inProgress = { type: 'in_progress', partition: p1, detail: 'no majority' } as const;
  expect(await run([put('k', 'v'), del('k')], () => inProgress)).toMatchObject([{}, { cause: inProgress }]);
});
