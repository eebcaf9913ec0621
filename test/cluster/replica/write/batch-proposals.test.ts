import { expect, test } from 'vitest';
import { decodeCommand, encodeCommand } from '../../../../src/core/kv/command.ts';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import { batchProposals, type Proposed } from '../../../../src/cluster/replica/write/batch-proposals.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { del, named, put } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

const limits = { joinedBytesMax: 64 * 1024, tickMs: 50 };

function proposed(command: Command, { deadlineAt = 1000, term = 1, name = '' } = {}): Proposed {
  const body = encodeCommand(command, name === '' ? undefined : named(name, 1));
  return { body, deadlineAt, answer: () => undefined, requests: 1, conditions: { term, deadlineAt } };
}

/** The keys of each entry. */
function entries(
  proposals: readonly Proposed[],
  joinedBytesMax = limits.joinedBytesMax,
): readonly (readonly string[])[] {
  return batchProposals(proposals, { ...limits, joinedBytesMax }).map(({ body }) => {
    const { command } = decodeCommand(body);
    if (command.type === 'put' || command.type === 'delete') return [Buffer.from(command.key).toString()];
    if (command.type !== 'batch') return [command.type];
    return command.items.map(({ operation }) => Buffer.from(operation.key).toString());
  });
}

test('writes that were taken in different terms share no entry', () => {
  const writes = [proposed(put('a', '1')), proposed(put('b', '1'), { term: 3 }), proposed(put('c', '1'), { term: 3 })];
  expect(entries(writes)).toEqual([['a'], ['b', 'c']]);
});

test('writes that arrive together share an entry, in order', () => {
  expect(entries([proposed(put('b', '1')), proposed(del('a')), proposed(put('c', '3'))])).toEqual([['b', 'a', 'c']]);
});

test('no entry has two writes of one key, because they would share a revision', () => {
  const keys = ['a', 'b', 'a', 'a', 'c'];
  expect(entries(keys.map((key) => proposed(put(key, 'x'))))).toEqual([['a', 'b'], ['a'], ['a', 'c']]);
});

test('a write with a guard gets its own entry, because a batch has the conditions of its first write', () => {
  const guarded = { ...proposed(put('b', '1')), conditions: { term: 1, deadlineAt: 1000, guard: () => true } };
  expect(entries([proposed(put('a', '1')), guarded, proposed(put('c', '1'))])).toEqual([['a'], ['b'], ['c']]);
});

test('idempotent requests and other commands get their own entry, in order', () => {
  const sweep: Command = { type: 'sweep', expire: [], forget: [] };
  const proposals = [proposed(put('a', '1')), proposed(put('b', '2'), { name: 'n' }), proposed(put('c', '3'))];
  expect(entries([...proposals, proposed(sweep), proposed(put('d', '4')), proposed(put('e', '5'))])).toEqual([
    ['a'],
    ['b'],
    ['c'],
    ['sweep'],
    ['d', 'e'],
  ]);
});

test('an entry has a size limit, large values are not copied, and a limit of 0 disables batching', () => {
  const small = ['a', 'b', 'c', 'd'].map((key) => proposed(put(key, 'x'.repeat(200))));
  const large = proposed(put('large', 'x'.repeat(8000)));
  expect(entries([...small.slice(0, 2), large, ...small.slice(2)])).toEqual([['a', 'b'], ['large'], ['c', 'd']]);
  expect(entries(small, 4096)).toEqual([['a', 'b', 'c', 'd']]);
  expect(
    entries([...small, ...small.map(({ body }, i) => ({ ...proposed(put(`e${i}`, '')), body }))], 4096),
  ).toHaveLength(2);
  expect(entries(small, 0)).toEqual([['a'], ['b'], ['c'], ['d']]);
});

test('writes whose deadlines are far apart do not wait for each other', () => {
  const times = [1000, 1050, 1051, 5000];
  const proposals = times.map((deadlineAt, i) => proposed(put(`k${i}`, 'x'), { deadlineAt }));
  expect(entries(proposals)).toEqual([['k0', 'k1'], ['k2'], ['k3']]);
});

test('each write in a shared entry gets its own result', async () => {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  world.put('n1', 'there', 'x');
  await world.settle();
  const absent = { match: 'any', noneMatch: undefined } as const;
  const asked = [
    world.put('n1', 'new', 'x'),
    world.put('n1', 'there', 'y'),
    world.propose('n1', del('missing')),
    world.propose('n1', put('refused', 'x', { conditions: absent })),
    world.put('n1', 'there', 'z'),
  ];
  await world.settle();
  const results = asked.map(({ outcomes }) => outcomes.map((outcome) => outcome.type === 'done' && outcome.result));
  expect(results).toEqual([
    [expect.objectContaining({ type: 'put', created: true, revision: 3 })],
    [expect.objectContaining({ type: 'put', created: false, revision: 3 })],
    [{ type: 'not_found' }],
    [expect.objectContaining({ type: 'condition_failed' })],
    [expect.objectContaining({ type: 'put', created: false, revision: 4 })],
  ]);
});

test('the writes in a shared entry that times out get the same outcome as a single write', async () => {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  for (const node of world.replicas.keys()) if (node !== 'n1') world.stalled.add(node);
  const late = [world.put('n1', 'a', 'x', 200), world.put('n1', 'b', 'x', 200)];
  await world.ticks(6);
  expect(late.map(({ outcomes }) => outcomes.map(({ type }) => type))).toEqual([['unknown'], ['unknown']]);
});

test("the writes in a shared entry that another leader's replaced were certainly not applied", async () => {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  world.cut.add('n1' as NodeId);
  const lost = [world.put('n1', 'a', 'lost', 60_000), world.put('n1', 'b', 'lost', 60_000)];
  await world.settle();
  await world.elect('n2');
  world.put('n2', 'a', 'won');
  await world.settle();
  expect(lost.flatMap(({ outcomes }) => outcomes)).toEqual([]);
  world.cut.clear();
  await world.ticks(6);
  expect(lost.map(({ outcomes }) => outcomes)).toMatchObject([[{ type: 'not_leader' }], [{ type: 'not_leader' }]]);
});
