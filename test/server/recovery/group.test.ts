/** A group recovered from one of three replicas keeps its log and state under a new id, and ignores the old ids. */
import { expect, test } from 'vitest';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import { EntryKind, type LogIndex, type ReplicaId, type Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { openMemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { World } from '../../cluster/replica/world.ts';
import { members } from './surveys.ts';

const partition = 1 as PartitionId;
const [n1, n2] = ['n1', 'n2'] as [NodeId, NodeId];

function valueOf(outcome: ReplicaOutcome | undefined): string | undefined {
  if (outcome?.type !== 'value') throw new Error(`no value: ${JSON.stringify(outcome)}`);
  return outcome.record && Buffer.from(outcome.record.value).toString();
}

/** n1 led, and has an entry that no other node has. Only its disk survives, and is recovered as replica 50. */
async function begunAnew(): Promise<World> {
  const world = await World.start();
  await world.elect('n1');
  world.put('n1', 'a', 'acknowledged');
  await world.settle();
  world.cut.add(n1);
  world.put('n1', 'b', 'only here');
  await world.settle();
  for (const name of ['n1', 'n2', 'n3']) await world.kill(name);
  world.mail = [];
  world.cut.clear();
  const storage = world.storage('n1');
  const last = storage.log(partition).lastIndex();
  const configuration = encodeConfiguration(members({ voters: { 50: 'n1' }, generation: 2 }));
  const entry = { index: (last + 1) as LogIndex, term: 90 as Term, kind: EntryKind.configuration, body: configuration };
  const done = storage.forceRecovery([
    {
      partition,
      replicaId: 50 as ReplicaId,
      hardState: { currentTerm: 90 as Term, votedFor: 50 as ReplicaId },
      entries: [entry],
      configuration,
    },
  ]);
  await storage.completeBatch('log');
  await done;
  world.storages.set(n1, await storage.crash({ startCount: 9 }));
  world.host(n1, {}, 50);
  return world;
}

test('it elects itself, keeps its whole log, and never reuses a version', async () => {
  const world = await begunAnew();
  const leader = await world.elect('n1');
  expect(leader.status()).toMatchObject({ role: 'leader', term: 91, replicaId: 50 });
  const gets = [world.get('n1', 'a'), world.get('n1', 'b')];
  const put = world.put('n1', 'c', 'new');
  await world.settle();
  expect(gets.map(({ outcomes }) => valueOf(outcomes[0]))).toEqual(['acknowledged', 'only here']);
  // The no-op, two writes, the configuration, another no-op.
  const result = { type: 'put', revision: 2 ** 44 + 6, generation: 2, created: true, expiresAt: 0 };
  expect(put.outcomes).toMatchObject([{ type: 'done', result }]);
});

test('an old member that requests votes is told of its removal and has no effect', async () => {
  const world = await begunAnew();
  await world.elect('n1');
  world.host(n2);
  const old = world.node('n2');
  // The old replica knows n1 only by a dead id. Its message is delivered to replica 50, as if misrouted.
  world.node('n1').receive(n2, {
    type: 'VoteRequest',
    from: 2 as ReplicaId,
    to: 50 as ReplicaId,
    term: 500 as Term,
    lastLogIndex: 99 as LogIndex,
    lastLogTerm: 499 as Term,
    transfer: true,
  });
  await world.settle();
  expect(old.removed).toBe(true);
  expect(world.node('n1').status()).toMatchObject({ role: 'leader', term: 91 });
});

test('it grows by adding replicas, and every later leader keeps the generation', async () => {
  const world = await begunAnew();
  const leader = await world.elect('n1');
  await world.settle();
  expect(leader.changeConfiguration({ type: 'addLearner', host: 'n2' })).toMatchObject({ type: 'appended' });
  world.storages.set(
    n2,
    await openMemoryStorage({ automatic: false, after: (delayMs, run) => world.clock.after(delayMs, run) }),
  );
  world.storage('n2').createGroup(partition, 51 as ReplicaId);
  world.host(n2, {}, 51);
  await world.ticks(4);
  expect(leader.changeConfiguration({ type: 'changeVoters', voters: [50, 51] as ReplicaId[] })).toMatchObject({
    type: 'appended',
  });
  await world.settle();
  const { configuration } = leader.configuration();
  expect([configuration.voters, configuration.replicaIdMax, configuration.generation]).toEqual([[50, 51], 51, 2]);

  expect(leader.leadership.transfer(n2)).toMatchObject({ type: 'started' });
  await world.elect('n2');
  const get = world.get('n2', 'a');
  const put = world.put('n2', 'c', 'new');
  await world.settle();
  expect(get.outcomes.map(valueOf)).toEqual(['acknowledged']);
  expect(put.outcomes).toMatchObject([{ type: 'done', result: { type: 'put', generation: 2 } }]);
});
