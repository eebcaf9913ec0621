/** The controller reaches the desired state from the current state alone, whichever events it missed. */
import { describe, expect, test } from 'vitest';
import type { MoveRecord } from '../../../src/cluster/map/records.ts';
import { defaults } from '../../../src/config/config.ts';
import type { ReplicaId } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { hint } from '../routing/router-world.ts';
import { ControllerWorld, fourNodes, unresponsive } from './controller-world.ts';
import { Joiner } from '../metadata/metadata-world.ts';
import { moveRecord, nodeRecord } from '../metadata/samples.ts';

const { replaceDownAfterMs, evenLeadersAfterMs } = defaults.placement;
const n4 = 'n4' as NodeId;

function replicaCounts(world: ControllerWorld): number[] {
  return Object.values(world.loads()).toSorted();
}

/** The number of nodes that lead a data partition. */
function leadingNodes(world: ControllerWorld): number {
  return new Set([...world.groups.values()].slice(1).map(({ voters, leader }) => voters.get(leader))).size;
}

function expectBalanced(world: ControllerWorld): void {
  expect(replicaCounts(world)).toEqual([3, 4, 4, 4]);
  expect(leadingNodes(world)).toBe(4);
  expect([world.state.moves.size, world.state.balance, world.astray(), world.failures]).toEqual([0, undefined, [], []]);
}

function moveLeadersToN1(world: ControllerWorld): void {
  for (const group of world.groups.values()) {
    group.leader = [...group.voters].find(([, host]) => host === 'n1')?.[0] ?? group.leader;
  }
}

/** n4 has joined, and `interrupt` ran before the controller could plan its share. */
async function afterJoin(interrupt: (world: ControllerWorld) => unknown): Promise<ControllerWorld> {
  const world = new ControllerWorld();
  const joiner = world.join('n4');
  world.onWrite = () => {
    if (joiner.state.phase === 'member') interrupt(world);
  };
  await world.add('n4');
  await world.rest(3000);
  world.onWrite = () => undefined;
  expect([world.standing('n4'), world.loads()['n4']]).toEqual(['up', undefined]);
  return world;
}

describe('a member without its share of replicas receives it', () => {
  test('after it was unreachable just after it joined', async () => {
    const world = await afterJoin(({ up }) => up.delete('n4'));
    world.up.add('n4');
    await world.rest();
    expectBalanced(world);
  });

  test('after its disk was low when it joined', async () => {
    const world = await afterJoin(({ low }) => low.add('n4'));
    world.written.length = 0;
    await world.rest();
    expect(world.written, 'nothing is written while nothing can move').toEqual([]);
    world.low.clear();
    await world.rest();
    expectBalanced(world);
  });

  test('from a controller that never saw it join, fail or return', async () => {
    const world = new ControllerWorld();
    world.up.add('n4');
    await world.record({ type: 'node', record: nodeRecord('n4', { labels: {}, weight: 1 }) });
    await world.rest();
    expectBalanced(world);
  });

  test('while another node is still down', async () => {
    const world = await afterJoin(({ up }) => up.delete('n4'));
    world.up.add('n4').delete('n3');
    await world.rest();
    expect(world.loads()['n4']).toBeGreaterThan(0);
    world.up.add('n3');
    await world.rest();
    expectBalanced(world);
  });

  test('after it was replaced and came back', async () => {
    const world = await fourNodes();
    world.up.delete('n4');
    await world.rest(replaceDownAfterMs + 20_000);
    world.up.add('n4');
    world.low.add('n4');
    await world.rest();
    world.low.clear();
    await world.rest();
    expectBalanced(world);
  });
});

test.each(['times out', 'is removed'])('a move is rolled back when its dead destination %s', async (ending) => {
  const world = new ControllerWorld();
  world.group(1).quick = false;
  await world.record(
    { type: 'node', record: nodeRecord('n4') },
    { type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4']) },
  );
  await world.rest();
  expect([...world.group(1).learners.values()]).toEqual(['n4']);
  if (ending === 'is removed') await world.remove('n4');
  else await world.rest(replaceDownAfterMs);
  await world.rest();
  expect([world.state.moves.size, world.astray(), world.loads()]).toEqual([0, [], { n1: 5, n2: 5, n3: 5 }]);
});

test('a re-elected controller does not count the time it was not watching as downtime', async () => {
  const world = await fourNodes();
  world.up.delete('n2');
  await world.rest(2000);
  world.up.add('n2');
  world.leader = hint('n2', 2);
  await world.rest(replaceDownAfterMs);
  world.up.delete('n2');
  world.leader = hint('n1', 3);
  world.controller.wake();
  await world.rest();
  expect(world.written).toEqual([]);
  await world.rest(replaceDownAfterMs);
  expect(world.loads()).toEqual({ n1: 5, n3: 5, n4: 5 });
});

describe('leaders are balanced', () => {
  test('after elections that the controller did not see', async () => {
    const world = await fourNodes();
    await world.rest(2 * evenLeadersAfterMs);
    moveLeadersToN1(world);
    await world.rest(6 * evenLeadersAfterMs);
    expectBalanced(world);
  });

  test.each(['removed', 'replaced'])('although a node that was %s stays unreachable', async (fate) => {
    const world = await fourNodes();
    if (fate === 'removed') await world.remove('n4');
    await world.rest();
    world.up.delete('n4');
    await world.rest(fate === 'removed' ? 1000 : replaceDownAfterMs + 20_000);
    moveLeadersToN1(world);
    world.controller.leaderChanged();
    await world.rest(evenLeadersAfterMs + 20_000);
    expect(leadingNodes(world)).toBe(3);
  });

  test('although a status report was lost during the rebalance', async () => {
    const world = await fourNodes();
    world.mute.add('n4');
    await world.ask({ type: 'rebalance' });
    await world.rest(2000);
    world.mute.clear();
    await world.rest();
    expectBalanced(world);
  });

  test('in the other partitions when one transfer keeps failing', async () => {
    const world = await fourNodes();
    moveLeadersToN1(world);
    world.transfersWork = false;
    world.transferred.length = 0;
    await world.ask({ type: 'rebalance' });
    await world.rest();
    expect(new Set(world.transferred).size).toBeGreaterThan(1);
  });
});

describe('a learner that the directory does not list is removed', () => {
  /** A delayed step of an abandoned move adds a learner on n4. */
  async function withUnlistedLearner(): Promise<{ world: ControllerWorld; partition: PartitionId }> {
    const world = await fourNodes();
    const found = [...world.groups].find(([, group]) => !group.hosts().includes(n4));
    if (found === undefined) throw new Error('n4 holds every partition');
    const [partition, group] = found;
    group.apply({ type: 'addLearner', host: n4 });
    return { world, partition };
  }

  test('when its node is drained', async () => {
    const { world } = await withUnlistedLearner();
    await world.remove('n4');
    await world.rest();
    expect([world.standing('n4'), world.astray()]).toEqual(['removed', []]);
  });

  test('when its node rejoins with an empty disk', async () => {
    const { world } = await withUnlistedLearner();
    world.join('n4', new Joiner('wiped'));
    await world.add('n4');
    await world.rest();
    expectBalanced(world);
  });

  test('when it is quarantined', async () => {
    const { world, partition } = await withUnlistedLearner();
    const [replicaId] = world.group(partition).learners.keys();
    const request = { partition, nodeId: n4, replicaId: replicaId as ReplicaId };
    await world.controller.removeReplica(request, world.clock.monotonicMs() + 1000);
    await world.rest();
    const answer = await world.controller.removeReplica(request, world.clock.monotonicMs() + 1000);
    expect(answer?.type).toBe('left_out');
  });
});

describe('a voter that the directory does not list is removed', () => {
  /** Delayed steps of an abandoned move replace a voter with one on n4. */
  async function withUnlistedVoter() {
    const world = await fourNodes();
    const [partition, group] = [...world.groups].find(([, one]) => !one.hosts().includes(n4))!;
    group.apply({ type: 'addLearner', host: n4 });
    const [replicaId] = [...group.learners.keys()] as [ReplicaId];
    const staying = [...group.voters.keys()].slice(0, 2) as ReplicaId[];
    group.apply({ type: 'changeVoters', voters: [...staying, replicaId] });
    return { world, request: { partition, nodeId: n4, replicaId } };
  }

  test('when it is quarantined', async () => {
    const { world, request } = await withUnlistedVoter();
    const answers: (string | undefined)[] = [];
    for (let attempt = 0; attempt < 3; attempt += 1) {
      answers.push((await world.controller.removeReplica(request, world.clock.monotonicMs() + 1000))?.type);
      await world.rest();
    }
    expect(answers.at(-1)).toBe('left_out');
    expectBalanced(world);
  });

  test('when its node is drained', async () => {
    const { world, request } = await withUnlistedVoter();
    await world.remove('n4');
    await world.rest();
    expect([world.standing('n4'), world.astray()]).toEqual(['removed', []]);
    expect(world.group(request.partition).fewestVoters).toBe(3);
  });

  test('when its node rejoins with an empty disk', async () => {
    const { world } = await withUnlistedVoter();
    world.join('n4', new Joiner('wiped'));
    await world.add('n4');
    await world.rest();
    expectBalanced(world);
  });
});

test('a move is rolled back when its destination is drained, although that is wiped and connected', async () => {
  const world = new ControllerWorld();
  world.group(1).quick = false;
  world.join('n4', new Joiner('wiped'));
  world.mute.add('n4');
  await world.record(
    { type: 'node', record: { ...nodeRecord('n4'), standing: 'draining' } },
    { type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4']) },
  );
  await world.rest();
  expect([world.state.moves.size, world.astray(), world.standing('n4')]).toEqual([0, [], 'removed']);
});

/** Records moves from five voters to n1, n2 and n3, while n3 is down. `before` may change the world first. */
async function shrinkWithoutN3(reason: MoveRecord['reason'], before?: (world: ControllerWorld) => void) {
  const world = new ControllerWorld(1);
  for (const name of ['n4', 'n5']) {
    world.join(name);
    await world.add(name);
  }
  await world.rest();
  await world.ask({ type: 'set_replicas', factor: 5 });
  await world.rest();
  moveLeadersToN1(world);
  world.up.delete('n3');
  before?.(world);
  const moves = [0, 1].map((id) => ({ type: 'move', record: moveRecord(id, ['n1', 'n2', 'n3'], { reason }) }) as const);
  const factor = { type: 'replication', record: { factor: 3 } } as const;
  const changes = [
    ...moves.map((record) => ({ type: 'put', record, revision: 0 }) as const),
    { type: 'put', record: factor, revision: world.state.replication!.revision } as const,
  ];
  await world.writer.write(changes, Infinity);
  await world.rest();
  return world;
}

test.each([
  ['repair', 5],
  ['purge', 3],
] as const)('a %s whose surplus replicas are silent on running nodes leaves %i voters', async (reason, voters) => {
  const world = await shrinkWithoutN3(reason, (starting) => {
    const group = starting.group(1);
    const isSurplus = (id: number): boolean => ['n4', 'n5'].includes(group.voters.get(id)!);
    const progress = group.view().progress.map((one) => (isSurplus(one.replicaId) ? { ...one, ...unresponsive } : one));
    group.viewed = { progress };
  });
  expect(world.group(1).voters.size).toBe(voters);
});

describe('a shrink from five replicas to three ends although one of the three', () => {
  /** The move that keeps n1, n2 and n3 waits, because n3 does not respond. */
  async function shrinking(): Promise<ControllerWorld> {
    const world = await shrinkWithoutN3('balance');
    expect([world.state.moves.size, world.group(1).voters.size]).toEqual([2, 5]);
    return world;
  }

  test.each(['is lost', 'is drained'])('%s', async (fate) => {
    const world = await shrinking();
    if (fate === 'is drained') await world.remove('n3');
    else await world.rest(replaceDownAfterMs);
    await world.rest();
    expect([world.state.moves.size, world.astray(), world.loads()['n3']]).toEqual([0, [], undefined]);
    expect([world.group(1).voters.size, world.group(1).fewestVoters]).toEqual([3, 3]);
  });
});
