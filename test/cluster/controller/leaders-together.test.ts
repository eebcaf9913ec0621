/** The controller with `placement.leaders: "together"`. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { hint } from '../routing/router-world.ts';
import { ControllerWorld } from './controller-world.ts';
import { nodeRecord } from '../metadata/samples.ts';

const { evenLeadersAfterMs: periodMs } = defaults.placement;

/** `leaders` names the leader of each data partition. In term 1 the cluster is new. */
async function start(leaders: string, term = 2): Promise<ControllerWorld> {
  const world = new ControllerWorld(leaders.split(' ').length);
  world.placement.leaders = 'together';
  world.leader = hint('n1', term);
  lead(world, leaders);
  world.state.replaced();
  await world.clock.advance(0);
  return world;
}

function lead(world: ControllerWorld, leaders: string): void {
  for (const [index, name] of leaders.split(' ').entries()) {
    const group = world.group(index + 1);
    group.leader = [...group.voters].find(([, host]) => host === name)?.[0] ?? 0;
  }
  world.controller.leaderChanged();
}

function leadersOf(world: ControllerWorld): string {
  return [...world.groups.values()]
    .slice(1)
    .map(({ voters, leader }) => voters.get(leader))
    .join(' ');
}

const allOn = (name: string): string => Array.from({ length: 6 }, () => name).join(' ');
const mostOnN3 = 'n3 n3 n3 n2 n2 n1';

test('leaders gather on the node that leads most, after a stable period and without a write, and stay', async () => {
  const world = await start(mostOnN3);
  await world.rest(periodMs - 2000);
  expect(world.transferred).toEqual([]);
  await world.rest(3000);
  expect(world.transferred).toEqual(['4>n3', '5>n3', '6>n3']);
  await world.rest(6 * periodMs);
  expect([world.transferred.length, world.written, world.failures]).toEqual([3, [], []]);
});

test('no transfer, which blocks writes, goes to a voter that its leader reports as lagging', async () => {
  const world = await start('n3 n3 n3 n3 n3 n2');
  world.reported.set('n2', { lagging: ['n3' as NodeId] });
  await world.rest(3 * periodMs);
  expect(world.transferred).toEqual([]);
  world.reported.clear();
  await world.rest(2 * periodMs);
  expect(world.transferred).toEqual(['6>n3']);
});

test('a new cluster gathers them at once', async () => {
  const world = await start(mostOnN3, 1);
  await world.clock.advance(500);
  expect(leadersOf(world)).toBe(allOn('n3'));
});

test('a restart of a follower moves no leader, and they do not return to a restarted leader', async () => {
  const world = await start(allOn('n3'));
  const restart = async (name: string): Promise<void> => {
    world.up.delete(name);
    await world.rest(2 * periodMs);
    world.up.add(name);
    await world.rest(2 * periodMs);
  };
  await restart('n2');
  expect(world.transferred).toEqual([]);
  lead(world, 'n2 n1 n2 n1 n2 n2');
  await restart('n3');
  expect(world.transferred).toEqual(['2>n2', '4>n2']);
});

test('a manual transfer is undone, unless it moved most leaders', async () => {
  const world = await start(allOn('n3'));
  lead(world, 'n2 n3 n3 n3 n3 n3');
  await world.rest(2 * periodMs);
  expect(leadersOf(world)).toBe(allOn('n3'));
  lead(world, 'n2 n2 n2 n2 n3 n3');
  await world.rest(2 * periodMs);
  expect(leadersOf(world)).toBe(allOn('n2'));
});

test('with automatic balancing off, only a rebalance gathers them', async () => {
  const world = await start(mostOnN3);
  world.placement.evenLeadersAfterMs = 0;
  await world.rest(2 * periodMs);
  expect(world.transferred).toEqual([]);
  await world.ask({ type: 'rebalance' });
  await world.rest();
  expect([leadersOf(world), world.state.balance]).toEqual([allOn('n3'), undefined]);
});

describe('the node that leads most', () => {
  test.each<[string, (world: ControllerWorld) => unknown]>([
    ['does not store entries', (world) => world.lagging.add('n3')],
    ['does not apply them', (world) => world.reported.set('n3', { appliedIndex: 0 })],
    ['has quarantined replicas', (world) => world.reported.set('n3', { state: 'in_doubt' })],
    ['is draining', (world) => world.record({ type: 'node', record: { ...nodeRecord('n3'), standing: 'draining' } })],
  ])('is passed over if it %s', async (_, impair) => {
    const world = await start(mostOnN3);
    await impair(world);
    await world.rest(2 * periodMs);
    expect(world.transferred).toEqual(['1>n2', '2>n2', '3>n2', '6>n2']);
  });

  test('is chosen if it lags only for a moment, before or during the transfers', async () => {
    const world = await start(mostOnN3);
    world.lagging.add('n3');
    await world.ask({ type: 'rebalance' });
    await world.clock.advance(500);
    world.lagging.clear();
    while (world.transferred.length === 0) await world.clock.advance(10);
    world.lagging.add('n3');
    await world.rest();
    expect(world.transferred).toEqual(['4>n3', '5>n3', '6>n3']);
  });
});

test('no leader moves while every node is slow', async () => {
  const world = await start(mostOnN3);
  for (const name of world.up) world.lagging.add(name);
  await world.rest(2 * periodMs);
  expect(world.transferred).toEqual([]);
  world.lagging.clear();
  await world.rest(2 * periodMs);
  expect(leadersOf(world)).toBe(allOn('n3'));
});

test('a fourth node spreads them, and they gather again when it has been drained', async () => {
  const world = await start(allOn('n3'));
  const leadingNodes = (): number => new Set(leadersOf(world).split(' ')).size;
  world.join('n4');
  await world.add('n4');
  await world.rest();
  expect(leadingNodes()).toBe(4);
  await world.remove('n4');
  await world.rest(2 * periodMs);
  expect([world.standing('n4'), leadingNodes()]).toEqual(['removed', 1]);
});
