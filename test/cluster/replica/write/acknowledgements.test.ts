/** When followers acknowledge a write, and when the leader acts on an acknowledgement or on its own log write. */
import { expect, test } from 'vitest';
import type { LogIndex, Message, ReplicaId, Term } from '../../../../src/core/raft/types.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { World } from '../world.ts';

const names = ['n1', 'n2', 'n3'] as const;

async function ledByN1(): Promise<World> {
  const world = await World.start(names);
  await world.elect('n1');
  world.put('n1', 'a', 'first');
  await world.settle();
  return world;
}

test('the leader records an acknowledgement that arrives after the commit without waiting for a tick', async () => {
  const world = await ledByN1();
  world.stalled.add('n3' as NodeId);
  const written = world.put('n1', 'a', 'second');
  await world.settle();
  expect(written.outcomes).toMatchObject([{ type: 'done' }]);
  world.stalled.clear();
  await world.settle();
  const { lastIndex, progress } = world.node('n1').status();
  expect(progress.map(({ matchIndex }) => matchIndex)).toEqual([lastIndex, lastIndex]);
});

test('a lagging follower gets its missing entries without waiting for a tick', async () => {
  const world = await World.start(names, { inflightMessagesMax: 1 });
  await world.elect('n1');
  world.stalled.add('n3' as NodeId);
  for (const value of ['one', 'two', 'three']) {
    world.put('n1', 'a', value);
    await world.settle();
  }
  world.stalled.clear();
  await world.settle();
  expect(world.node('n3').status().lastIndex).toBe(world.node('n1').status().lastIndex);
});

test('the leader waits for its own disk where the others were quicker', async () => {
  const world = await ledByN1();
  world.stalled.add('n1' as NodeId).add('n3' as NodeId);
  const written = world.put('n1', 'a', 'second');
  await world.settle();
  expect(written.outcomes).toEqual([]);
  world.stalled.delete('n1' as NodeId);
  await world.settle();
  expect(written.outcomes).toMatchObject([{ type: 'done' }]);
});

/** The acknowledgements of n2, whose disk stalls with a write in flight. */
async function answersOfSlow(world: World): Promise<readonly Message[]> {
  const answers: Message[] = [];
  world.onSent = ({ from, message }) => {
    if (from === 'n2' && message.type === 'AppendEntriesResponse') answers.push(message);
  };
  world.stalled.add('n2' as NodeId);
  world.put('n1', 'a', 'second');
  await world.settle();
  expect(answers).toEqual([]);
  return answers;
}

test('a replica that has entered a new term meanwhile does not acknowledge for the old one', async () => {
  const world = await ledByN1();
  const { term, lastIndex } = world.node('n1').status();
  const answers = await answersOfSlow(world);
  world.node('n2').receive('n3' as NodeId, {
    type: 'VoteRequest',
    from: 3 as ReplicaId,
    to: 2 as ReplicaId,
    term: (term + 1) as Term,
    lastLogIndex: (lastIndex + 9) as LogIndex,
    lastLogTerm: term,
    transfer: true,
  });
  await world.settle();
  world.stalled.clear();
  await world.settle();
  expect(answers.filter((answer) => answer.term === term)).toEqual([]);
});

test('a replica that has stopped meanwhile does not acknowledge', async () => {
  const world = await ledByN1();
  const answers = await answersOfSlow(world);
  world.node('n2').stop();
  world.stalled.clear();
  await world.settle();
  expect(answers).toEqual([]);
});
