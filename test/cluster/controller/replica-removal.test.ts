/** The removal of a quarantined replica, and of a member that the directory does not list. */
import { describe, expect, test } from 'vitest';
import { removeFromGroup, type LeaveResponse } from '../../../src/cluster/controller/members/replica-removal.ts';
import { removeUnlistedMember } from '../../../src/cluster/controller/members/unlisted-learners.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { ReplicaId } from '../../../src/core/raft/types.ts';
import { MetadataWorld } from '../metadata/metadata-world.ts';
import { id, moveRecord, partitionRecord } from '../metadata/samples.ts';

const replicaIds = (...ids: number[]) => ids as ReplicaId[];

/** Partition 1 has the voters 1, 2 and 3, each on the node of that number. */
async function started(): Promise<MetadataWorld> {
  const world = new MetadataWorld(1);
  world.state.replaced();
  await world.clock.advance(0);
  world.group(1).voters = new Map([1, 2, 3].map((replicaId) => [replicaId, `n${replicaId}`]));
  return world;
}

describe('a quarantined replica', () => {
  async function askToLeave(world: MetadataWorld): Promise<LeaveResponse> {
    const request = { partition: id(1), nodeId: 'n3' as NodeId, replicaId: 3 as ReplicaId };
    const asked = removeFromGroup(world.ports(), request, world.clock.monotonicMs() + 100);
    return (await world.clock.until(asked, 1000)).outcome;
  }

  test('is told that it has left only once its group has committed a configuration without it', async () => {
    const world = await started();
    const group = world.group(1);
    expect((await askToLeave(world)).type).toBe('not_yet');
    group.apply({ type: 'changeVoters', voters: replicaIds(1, 2) });
    group.committed = false;
    expect((await askToLeave(world)).type).toBe('not_yet');
    group.committed = true;
    expect(await askToLeave(world)).toMatchObject({ type: 'left_out', configuration: { voters: [1, 2] } });
  });

  test('stays while the other voters are no majority', async () => {
    const world = await started();
    world.silent.add(id(1));
    expect([(await askToLeave(world)).type, world.written]).toEqual(['not_yet', []]);
  });

  test('that a redirected move has kept is removed at its next request', async () => {
    const world = await started();
    await world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2', 'n3'], { reason: 'repair' }) });
    await askToLeave(world);
    expect(world.state.moves.get(id(1))?.record).toMatchObject({ reason: 'purge', target: ['n1', 'n2'] });
  });
});

describe('an unlisted member', () => {
  /** `meanwhile` runs after the group's configuration was read. */
  async function step(world: MetadataWorld, meanwhile: () => unknown = () => undefined): Promise<void> {
    const view = world.members.view.bind(world.members);
    world.members.view = async (...call) => {
      world.members.view = view;
      const read = await view(...call);
      await meanwhile();
      return read;
    };
    await removeUnlistedMember(world.ports(), { partition: id(1), nodeId: 'n4' as NodeId }, Infinity);
  }

  async function withLearner(): Promise<MetadataWorld> {
    const world = await started();
    world.group(1).quick = true;
    world.group(1).apply({ type: 'addLearner', host: 'n4' });
    return world;
  }

  const promote = (world: MetadataWorld) =>
    world.group(1).apply({ type: 'changeVoters', voters: replicaIds(1, 2, 3, 4) });

  test('is removed at once if it is a learner', async () => {
    const world = await withLearner();
    await step(world);
    expect(world.group(1).learners.size).toBe(0);
  });

  test('stays if the configuration has changed since it was read', async () => {
    const world = await withLearner();
    await step(world, () => world.group(1).apply({ type: 'addLearner', host: 'n5' }));
    expect(world.group(1).learners.size).toBe(2);
  });

  test('stays if a move has started', async () => {
    const world = await withLearner();
    await step(world, () => world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4']) }));
    expect(world.group(1).learners.size).toBe(1);
  });

  test('is first listed by a move if it is a voter', async () => {
    const world = await withLearner();
    promote(world);
    await step(world);
    expect(world.group(1).hosts()).toEqual(['n1', 'n2', 'n3', 'n4']);
    expect(world.state.moves.get(id(1))?.record.target).toEqual(['n1', 'n2', 'n3', 'n4']);
  });

  test('is not listed by a view from before the last move', async () => {
    const world = await withLearner();
    promote(world);
    await step(world, () => world.record({ type: 'partition', record: partitionRecord(1, 2, ['n1', 'n2', 'n3']) }));
    expect(world.state.moves.size).toBe(0);
  });
});
