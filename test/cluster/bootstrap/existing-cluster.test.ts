/** Initial members do not bootstrap once a member of an existing cluster has dialed one of them. */
import { expect, test } from 'vitest';
import { Countdown } from '../../../src/cluster/bootstrap/countdown.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { FoundingWorld } from './formation-world.ts';
import { bootstrap } from './initial-members.ts';

const listenMs = 2000;
const witness = { nodeId: 'n4' as NodeId, clusterId: 'e'.repeat(32) };
const rejoins = { type: 'quarantine', mayJoin: true };

function start(names = ['n1', 'n2', 'n3'], members = 3) {
  const world = new FoundingWorld(bootstrap(members));
  world.listenMs = listenMs;
  for (const name of names) world.start(name);
  const processOf = (name: string) => world.founder(name).process!;
  return { world, processOf, phases: () => world.founders.map(({ disk }) => disk.phase) };
}

test.each([1, 3])('%d of them store nothing while they listen, and then form a cluster', async (count) => {
  const { world, phases } = start(['n1', 'n2', 'n3'].slice(0, count), count);
  await world.clock.advance(listenMs - 1);
  expect(new Set(phases())).toEqual(new Set(['unformed']));
  await world.clock.advance(300);
  expect(new Set(world.results())).toEqual(new Set(['formed']));
});

test.each(['n1', 'n2', 'n3'])('a dial to %s alone prevents it, however late that node starts', async (late) => {
  const { world, processOf } = start(['n1', 'n2', 'n3'].filter((name) => name !== late));
  await world.clock.advance(10_000);
  world.start(late);
  await world.clock.advance(listenMs - 1);
  processOf(late).formation.memberDialed(witness);
  await world.clock.advance(10_000);
  expect(processOf(late).result).toMatchObject(rejoins);
  expect([world.formedIds.size, world.founder(late).disk.phase]).toEqual([0, 'unformed']);
});

test('a stall of the event loop does not use up the time', () => {
  const timers: (() => void)[] = [];
  const after = (_ms: number, run: () => void) => (timers.push(run), () => undefined);
  const countdown = new Countdown({ after }, listenMs);
  countdown.start();
  // However long the stall, only the timers that were pending run after it.
  for (const run of timers.splice(0)) run();
  expect(countdown.isOver).toBe(false);
});

test('a node that is dialed after it has listened refuses to prepare before its next round', async () => {
  const { world, processOf } = start(['n2', 'n3']);
  await world.clock.advance(10_010);
  world.listenMs = 0;
  processOf('n3').formation.memberDialed(witness);
  world.start('n1');
  await world.clock.advance(1000);
  expect([world.formedIds.size, world.founder('n3').disk.phase]).toEqual([0, 'unformed']);
});

test('a prepared node rejoins, unless the member is of the cluster that it has prepared', async () => {
  const { world, processOf } = start([]);
  const clusterId = 'a'.repeat(32);
  world.founder('n2').disk = { phase: 'prepared', clusterId, founding: world.founding };
  world.start('n2');
  processOf('n2').formation.memberDialed({ ...witness, clusterId });
  await world.clock.advance(2 * listenMs);
  expect(processOf('n2').result).toBeUndefined();
  processOf('n2').formation.memberDialed(witness);
  await world.clock.advance(100);
  expect(processOf('n2').result).toMatchObject(rejoins);
});

test('a node that has prepared a second cluster rejoins once an initial member is back in the first', async () => {
  const { world, processOf } = start([]);
  world.founder('n1').disk = { phase: 'prepared', clusterId: 'a'.repeat(32), founding: world.founding };
  world.founder('n2').disk = { phase: 'formed', clusterId: witness.clusterId, founding: world.founding };
  for (const name of ['n2', 'n1']) world.start(name);
  await world.clock.advance(100);
  expect(processOf('n1').result).toMatchObject(rejoins);
});

test.each([
  ['n4', 'quarantine'],
  ['n3', 'formed'],
])('after %s has asked whether its directory is stale, the result is %s', async (nodeId, result) => {
  const { world, processOf } = start();
  processOf('n2').formation.memberStarting({ ...witness, nodeId: nodeId as NodeId });
  await world.clock.advance(2 * listenMs);
  expect(processOf('n2').result?.type).toBe(result);
});
