/** Which writes a leader accepts and refuses when it or another voter is low on disk space. */
import { expect, test } from 'vitest';
import type { ReplicaId } from '../../../src/core/raft/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { named, put, del } from '../../core/kv/partition.ts';
import { World } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const refused = [{ type: 'disk_full', detail: 'too little' }];

async function ledByN1(): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3']);
  await world.elect('n1');
  return world;
}

test.each([n1, n2, n3])('with low space on %s, only writes that need space are refused', async (low) => {
  const world = await ledByN1();
  const before = world.put('n1', 'a', 'one');
  await world.settle();
  expect(before.outcomes).toMatchObject([{ type: 'done' }]);
  const { lastIndex } = world.node('n1').status();

  world.lowDisks.set(low, 'too little');
  expect(world.put('n1', 'a', 'two').outcomes).toMatchObject(refused);
  expect(world.propose('n1', put('b', 'x'), { dedup: named('once') }).outcomes).toMatchObject(refused);
  await world.settle();
  expect(world.node('n1').status().lastIndex).toBe(lastIndex);
  const read = world.get('n1', 'a');
  await world.settle();
  const deleted = world.propose('n1', del('a'));
  const repeatable = world.propose('n1', del('none'), { dedup: named('again') });
  await world.settle();
  expect(read.outcomes).toMatchObject([{ type: 'value', record: { value: Buffer.from('one') } }]);
  expect(deleted.outcomes).toMatchObject([{ type: 'done', result: { type: 'deleted' } }]);
  expect(repeatable.outcomes).toMatchObject([{ type: 'done', result: { type: 'not_found' } }]);

  world.lowDisks.clear();
  const after = world.put('n1', 'a', 'three');
  await world.settle();
  expect(after.outcomes).toMatchObject([{ type: 'done', result: { type: 'put', created: true } }]);
});

test('writes in flight when space becomes low still complete', async () => {
  const world = await ledByN1();
  world.stalled.add(n2).add(n3);
  const asked = world.put('n1', 'a', 'one');
  await world.settle();
  world.lowDisks.set(n2, 'too little');
  world.stalled.clear();
  await world.settle();
  expect(asked.outcomes).toMatchObject([{ type: 'done' }]);
});

test('a follower responds not_leader regardless of its disk', async () => {
  const world = await ledByN1();
  world.lowDisks.set(n2, 'too little');
  expect(world.put('n2', 'a', 'x').outcomes).toMatchObject([{ type: 'not_leader' }]);
});

test('a low non-voter blocks nothing, and a removed voter counts until its removal commits', async () => {
  const world = await ledByN1();
  world.lowDisks.set('n4' as NodeId, 'too little');
  world.node('n1').changeConfiguration({ type: 'addLearner', host: 'n4' });
  await world.settle();
  const written = world.put('n1', 'a', 'x');
  await world.settle();
  expect(written.outcomes).toMatchObject([{ type: 'done' }]);

  world.lowDisks.clear();
  world.lowDisks.set(n3, 'too little');
  world.stalled.add(n2).add(n3);
  world.node('n1').changeConfiguration({ type: 'changeVoters', voters: [1, 2] as ReplicaId[] });
  await world.settle();
  expect(world.put('n1', 'a', 'y').outcomes).toMatchObject(refused);
  world.stalled.clear();
  await world.settle();
  const rid = world.put('n1', 'a', 'y');
  await world.settle();
  expect(rid.outcomes).toMatchObject([{ type: 'done' }]);
});

test.each([
  ['a snapshot of a large log', 2000, [2, 2, 2]],
  ['the entries of a small log', 10, [1, 1, 1]],
])('a new replica gets %s, whichever voter leads', async (_, valueBytes, firstIndexes) => {
  const world = await World.start(['n1', 'n2', 'n3'], { replayedBytesMax: 1000 });
  await world.elect('n1');
  world.put('n1', 'a', 'x'.repeat(valueBytes));
  await world.ticks(5);
  const firstIndexOf = (name: string): number => world.node(name).status().firstIndex;
  expect(firstIndexOf('n1')).toBe(1);
  world.node('n1').changeConfiguration({ type: 'addLearner', host: 'n4' });
  expect(firstIndexOf('n1')).toBe(firstIndexes[0]);
  await world.ticks(2);
  expect([n1, n2, n3].map(firstIndexOf)).toEqual(firstIndexes);
});
