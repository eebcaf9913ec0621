/** Replicas move only where they fit, and a change that lacks space says how much. */
import { describe, expect, test, vi } from 'vitest';
import type { ClusterChangeOutcome } from '../../../src/cluster/admin/change-types.ts';
import { emptyNodeSpace } from '../../../src/cluster/snapshot/node-space.ts';
import { defaults } from '../../../src/config/config.ts';
import { ControllerWorld, dropReplicas, receiving } from './controller-world.ts';
import { id } from '../metadata/samples.ts';

const MiB = 2 ** 20;
const GiB = 2 ** 30;
const memtableMiB = defaults.storage.writeBufferBytes / MiB;
const margin = defaults.storage.diskFreeBytesMargin;
/** For the metadata group, and the bytes that the estimate adds to each key. */
const slack = MiB / 2;
const refused = { ...receiving(1), snapshotFailure: 'the snapshot transfer has failed 3 times' };

/** Each data partition takes 1 GiB. */
async function loaded(nodes: number, partitions = 4): Promise<ControllerWorld> {
  const world = new ControllerWorld(partitions, nodes);
  world.placement.stepMs = 250;
  world.placement.replaceDownAfterMs = 2000;
  for (let partition = 1; partition <= partitions; partition += 1) world.sizes.set(partition, GiB);
  await world.ask({ type: 'rebalance' });
  await world.rest();
  return world;
}

function leaveFree(world: ControllerWorld, name: string, bytes: number): void {
  world.capacities.set(world.volumeOf(name), 0);
  world.capacities.set(world.volumeOf(name), bytes - world.availableBytes(name));
}

const dataOn = (world: ControllerWorld, name: string): number[] =>
  [...world.groups].flatMap(([partition, group]) => (partition > 0 && group.hosts().includes(name) ? partition : []));

const waiting = (world: ControllerWorld): string[] =>
  (world.controller.operations().waiting ?? []).map(({ type, cause, detail }) => `${type} ${cause}: ${detail}`);

/** The MiB that each node is said to need. */
function missing(texts: readonly string[]): Record<string, number> {
  const found = texts.flatMap((text) => [...text.matchAll(/(n\d) needs (\d+) MiB more free disk space/g)]);
  return Object.fromEntries(found.map(([, name, mebibytes]) => [name!, Number(mebibytes)]));
}

function planOf(outcome: ClusterChangeOutcome | undefined) {
  return outcome?.type === 'accepted' ? outcome.plan : expect.unreachable(JSON.stringify(outcome));
}

describe('the repair of a lost node', () => {
  const survivors = ['n1', 'n2', 'n3'];

  test('stops short of the margin, names the missing bytes, and ends once those are added', async () => {
    const world = await loaded(4, 8);
    for (const name of survivors) leaveFree(world, name, margin + GiB + slack);
    world.up.delete('n4');
    await world.rest();
    expect([dataOn(world, 'n4').length, world.state.moves.size]).toEqual([3, 0]);
    for (const name of survivors) expect(world.availableBytes(name)).toBeGreaterThanOrEqual(margin);
    expect(waiting(world)[0]).toMatch(/^repair disk_space: n\d needs \d+ MiB more free disk space$/);
    const needs = Object.entries(missing(waiting(world)));
    expect(needs.reduce((sum, [, mebibytes]) => sum + mebibytes, 0)).toBe(3 * 1024 + needs.length * 2 * memtableMiB);
    world.written.length = 0;
    await world.rest(60_000);
    expect(world.written).toEqual([]);
    for (const [name, mebibytes] of needs) leaveFree(world, name, world.availableBytes(name) + mebibytes * MiB);
    await world.rest();
    expect([dataOn(world, 'n4'), waiting(world), world.failures]).toEqual([[], [], []]);
  });

  test.each([
    { bytes: GiB, copyMiB: 100, workingMiB: 6 * memtableMiB },
    // Compactions in a row can hold all of a small node's data twice more.
    { bytes: 10 * MiB, copyMiB: 1, workingMiB: 1 + 2 * 11 },
  ])('leaves a node without a margin $workingMiB MiB for compactions', async ({ bytes, copyMiB, workingMiB }) => {
    const world = await loaded(3, 1);
    world.sizes.set(1, copyMiB * MiB);
    world.sizes.set(0, bytes);
    // The node reports no sizes on disk.
    const space = { marginBytes: 0 };
    world.spaces.set('n3', { ...space, availableBytes: (copyMiB + workingMiB) * MiB - slack });
    await dropReplicas(world, 'n3', [1]);
    await world.rest();
    expect(dataOn(world, 'n3')).toEqual([]);
    world.spaces.set('n3', { ...space, availableBytes: (copyMiB + workingMiB) * MiB + slack });
    await world.rest();
    expect(dataOn(world, 'n3')).toEqual([1]);
  });

  test('goes to the nodes that have the space', async () => {
    const world = await loaded(6, 8);
    const full = ['n1', 'n2'];
    const before = full.map((name) => dataOn(world, name));
    for (const name of full) leaveFree(world, name, margin + GiB - 1);
    world.up.delete('n6');
    await world.rest();
    const unplaced = dataOn(world, 'n6').filter((partition) =>
      ['n3', 'n4', 'n5'].some((name) => !dataOn(world, name).includes(partition)),
    );
    expect(unplaced).toEqual([]);
    for (const [at, name] of full.entries()) expect(before[at]).toEqual(expect.arrayContaining(dataOn(world, name)));
  });

  test('counts the moves in flight, less what they have delivered', async () => {
    const world = await loaded(3);
    for (const partition of [1, 2]) world.group(partition).hinder = () => receiving(1);
    world.reported.set('n3', { bytes: 0, appliedIndex: 0, role: 'learner' });
    leaveFree(world, 'n3', margin - GiB / 2);
    await dropReplicas(world, 'n3', [1, 2]);
    await world.rest();
    expect([...world.state.moves.keys()]).toEqual([1]);
    // Most of the first copy has arrived, and space for the second was added.
    leaveFree(world, 'n3', margin + 1.2 * GiB);
    await world.rest(6000);
    expect([...world.state.moves.keys()]).toEqual([1]);
    world.spaces.set('n3', { received: [{ partition: id(1), bytes: 0.9 * GiB }] });
    await world.rest(6000);
    expect([...world.state.moves.keys()]).toEqual([1, 2]);
  });

  test('waits for a receiver to report its space, but not for ever', async () => {
    const world = await loaded(3);
    world.mute.add('n3');
    await dropReplicas(world, 'n3', [1]);
    await world.rest(4000);
    expect(dataOn(world, 'n3')).not.toContain(1);
    await world.rest(4000);
    expect(dataOn(world, 'n3')).toContain(1);
  });

  test('gives a stalled move no detour to a node without the space', async () => {
    const world = await loaded(4, 1);
    const outsider = ['n1', 'n2', 'n3', 'n4'].find((name) => !dataOn(world, name).includes(1))!;
    const dropped = world
      .group(1)
      .hosts()
      .find((name) => name !== 'n1')!;
    leaveFree(world, outsider, margin);
    world.group(1).hinder = () => receiving(1);
    await dropReplicas(world, dropped, [1]);
    await world.rest(400_000);
    expect(world.state.moves.get(id(1))?.record.target).toContain(dropped);
    world.capacities.clear();
    await world.rest(30_000);
    expect(world.state.moves.get(id(1))?.record.target).toContain(outsider);
  });

  test('keeps the copy that has arrived when another receiver of the move runs out of space', async () => {
    const world = await loaded(3, 1);
    world.group(1).hinder = (host) => (host === 'n2' ? refused : undefined);
    world.reported.set('n2', { bytes: 0, appliedIndex: 0, role: 'learner' });
    const { voters } = world.group(1);
    world
      .group(1)
      .apply({ type: 'changeVoters', voters: [...voters.keys()].filter((one) => voters.get(one) === 'n1') as never });
    await dropReplicas(world, 'n2', [1]);
    await world.rest(10_000);
    expect(world.state.moves.get(id(1))?.record.target.toSorted()).toEqual(['n1', 'n2', 'n3']);
    // n3 has its copy, and no space for a second one.
    for (const name of ['n2', 'n3']) world.spaces.set(name, { availableBytes: margin + slack });
    await world.rest(45_000);
    expect([...world.group(1).voters.values()]).toEqual(['n1', 'n3']);
  });
});

describe("the rebuild of a node's own replicas", () => {
  const working = 6 * memtableMiB * MiB;

  async function wiped(capacity: number, prepare: (world: ControllerWorld) => void = () => undefined) {
    const world = await loaded(3);
    world.capacities.set('n3', capacity);
    prepare(world);
    world.join('n3');
    await world.add('n3');
    await world.rest();
    return world;
  }

  test('needs no margin after a wipe', async () => {
    expect(dataOn(await wiped(4 * GiB + working + slack), 'n3')).toHaveLength(4);
  });

  test('needs less space for compactions if its tables are compressed', async () => {
    const world = await loaded(3, 1);
    world.sizes.set(1, 180 * MiB);
    for (const name of ['n1', 'n2']) {
      world.spaces.set(name, { compresses: true, replicas: [{ partition: id(1), bytes: 60 * MiB }] });
    }
    world.spaces.set('n3', { compresses: true, availableBytes: 135 * MiB });
    world.join('n3');
    await world.add('n3');
    await world.rest();
    expect(dataOn(world, 'n3')).toEqual([1]);
  });

  test('does not wait for a repair on another node that stalls', async () => {
    const world = await loaded(4);
    for (const group of world.groups.values()) group.hinder = (host) => (host === 'n4' ? undefined : receiving(1));
    world.join('n4');
    await world.add('n4');
    await world.rest(90_000);
    expect(world.standing('n4')).toBe('up');
  });

  test('does not wait for its stalled replacement, which no other node can take', async () => {
    const world = await loaded(4, 1);
    const hosts = world.group(1).hosts();
    const lost = hosts.find((name) => name !== 'n1')!;
    const outsider = ['n1', 'n2', 'n3', 'n4'].find((name) => !hosts.includes(name))!;
    world.group(1).hinder = (host) => (host === outsider ? refused : undefined);
    world.reported.set(outsider, { bytes: 0, appliedIndex: 0, role: 'learner' });
    // A wiped node dials no peer, so it counts as lost until it is admitted.
    world.transport.linked = (to) =>
      world.up.has(to) && (to !== lost || world.state.nodes.get(to)?.record.standing === 'up');
    await world.rest(10_000);
    expect(world.state.moves.get(id(1))?.record.reason).toBe('replace');
    leaveFree(world, outsider, margin);
    world.join(lost);
    await world.add(lost);
    await world.rest(45_000);
    expect([world.standing(lost), dataOn(world, lost), world.astray()]).toEqual(['up', [1], []]);
  });

  test('still keeps the reserve', async () => {
    const world = await wiped(4 * GiB);
    expect([dataOn(world, 'n3').length, missing(waiting(world))]).toEqual([3, { n3: 8 * memtableMiB + 1 }]);
  });

  test('needs no margin after a quarantine, unlike any other replica', async () => {
    const world = await loaded(3);
    leaveFree(world, 'n3', working + slack);
    await dropReplicas(world, 'n3', [1]);
    await world.rest();
    expect(dataOn(world, 'n3')).not.toContain(1);
    world.spaces.set('n3', { quarantined: [id(1)] });
    await world.rest();
    expect(dataOn(world, 'n3')).toContain(1);
  });

  test('is not assumed for a replica that was lost after the node had rejoined', async () => {
    const world = await wiped(4 * GiB + working + slack);
    await dropReplicas(world, 'n3', [1]);
    await world.rest();
    expect(dataOn(world, 'n3')).not.toContain(1);
  });

  test.each([
    [true, 4],
    [false, 1],
  ])("goes by the senders' size on disk if the node compresses too: %s", async (compresses, rebuilt) => {
    const replicas = [1, 2, 3, 4].map((partition) => ({ partition: id(partition), bytes: GiB / 8 }));
    const world = await wiped(Infinity, ({ spaces }) => {
      for (const name of ['n1', 'n2']) spaces.set(name, { compresses: true, replicas });
    });
    expect(dataOn(world, 'n3')).toHaveLength(4);
    world.placement.movesMax = 4;
    world.spaces.set('n3', { compresses, availableBytes: margin + GiB + slack });
    for (const partition of [1, 2, 3, 4]) world.group(partition).hinder = () => receiving(1);
    world.reported.set('n3', { bytes: 0, appliedIndex: 0, role: 'learner' });
    await dropReplicas(world, 'n3', [1, 2, 3, 4]);
    await world.rest(10_000);
    expect(world.state.moves.size).toBe(rebuilt);
  });
});

describe('a dry run', () => {
  test('of a drain names the missing bytes, as the drain then does', async () => {
    const world = await loaded(4, 8);
    for (const name of ['n1', 'n2', 'n3']) leaveFree(world, name, margin + slack);
    const { risks } = planOf(await world.remove('n4', true));
    expect(risks[0]).toMatch(/^n\d needs \d+ MiB more free disk space: partitions? .* cannot move there/);
    await world.remove('n4');
    await world.rest();
    expect(waiting(world)[0]).toMatch(/^drain disk_space/);
    expect(missing(waiting(world))).toEqual(missing(risks));
  });

  test('shows the other receiver, and no risk, if there is one', async () => {
    const world = await loaded(7, 8);
    const planned = planOf(await world.remove('n7', true)).moves;
    const full = planned.find(({ partition }) => partition > 0)!.to!;
    leaveFree(world, full, 0);
    const { moves, risks } = planOf(await world.remove('n7', true));
    expect([moves.map(({ from }) => from), risks]).toEqual([planned.map(() => 'n7'), []]);
    expect(moves.map(({ to }) => to)).toEqual(planned.map((): unknown => expect.not.stringMatching(full)));
  });

  test('of a join knows the disk of the new node', async () => {
    const world = await loaded(3);
    const joiner = world.join('n4');
    Object.assign(joiner.state, { space: emptyNodeSpace(defaults.storage, margin + GiB + slack) });
    expect(Object.keys(missing(planOf(await world.add('n4', true)).risks))).toEqual(['n4']);
  });

  test('of a higher replication factor names every node that lacks space', async () => {
    const world = await loaded(5);
    for (const name of ['n2', 'n3']) leaveFree(world, name, margin + slack);
    const { risks } = planOf(await world.ask({ type: 'set_replicas', factor: 5 }, true));
    const lacks = (name: string): number => 1024 * (4 - dataOn(world, name).length) + 2 * memtableMiB;
    expect(missing(risks)).toEqual({ n2: lacks('n2'), n3: lacks('n3') });
  });
});

describe('a join', () => {
  test('fills a small node only up to its margin, and then rests', async () => {
    const world = await loaded(3, 8);
    world.capacities.set('n4', margin + 2 * GiB + slack);
    world.join('n4');
    await world.add('n4');
    await world.rest();
    expect([dataOn(world, 'n4').length, waiting(world)]).toEqual([2, [expect.stringMatching(/^move disk_space: n4/)]]);
    world.written.length = 0;
    await world.rest(60_000);
    expect(world.written).toEqual([]);
  });

  test('that was given up because the disk filled during a copy continues as soon as there is space', async () => {
    const world = await loaded(3, 1);
    world.sizes.set(0, GiB);
    for (const group of world.groups.values()) group.hinder = () => refused;
    world.reported.set('n4', { bytes: 0, appliedIndex: 0, role: 'learner' });
    world.join('n4');
    await world.add('n4');
    await world.rest(5000);
    world.capacities.set('n4', 1);
    await world.rest(40_000);
    expect([world.state.moves.size, Object.keys(missing(waiting(world)))]).toEqual([0, ['n4']]);
    world.capacities.clear();
    for (const group of world.groups.values()) group.hinder = () => undefined;
    await world.rest(10_000);
    expect(world.loads()['n4']).toBe(1);
  });

  test('relieves the nodes that are low on space', async () => {
    const world = await loaded(3, 7);
    for (const name of ['n1', 'n2', 'n3']) world.low.add(name);
    world.join('n4');
    await world.add('n4');
    await world.rest();
    expect(world.loads()).toEqual({ n1: 6, n2: 6, n3: 6, n4: 6 });
  });
});

test('a lower replication factor takes replicas off a low node first', async () => {
  const world = await loaded(5);
  await world.ask({ type: 'set_replicas', factor: 5 });
  await world.rest();
  world.low.add('n2');
  await world.ask({ type: 'set_replicas', factor: 3 });
  await world.rest();
  expect(dataOn(world, 'n2')).toEqual([]);
});

describe('nodes that share a file system', () => {
  /** n2 and n3 have one volume, with this much free above their reserve. */
  function share(world: ControllerWorld, bytes: number): void {
    world.volumes.set('n2', 'shared').set('n3', 'shared');
    leaveFree(world, 'n2', bytes);
  }

  /** The repairs of partition 1 on n2 and of partition 2 on n3 do not end. */
  async function twoRepairs(freeBytes: number, progress = receiving(1)): Promise<ControllerWorld> {
    const world = await loaded(3, 2);
    share(world, freeBytes - 2 * GiB);
    for (const partition of [1, 2]) world.group(partition).hinder = () => progress;
    for (const name of ['n2', 'n3']) world.reported.set(name, { bytes: 0, appliedIndex: 0, role: 'learner' });
    await dropReplicas(world, 'n2', [1]);
    await dropReplicas(world, 'n3', [2]);
    await world.rest(10_000);
    return world;
  }

  const forOneCopy = margin + 1.5 * GiB;
  const secondWaits = /disk_space: n\d needs \d+ MiB more free disk space on the file system that it shares with n\d$/;
  /** Half a copy, the working space of two receivers in place of the margin, and two memtables for each. */
  const missingMiB = 512 + (12 * memtableMiB - margin / MiB) + 4 * memtableMiB + 1;

  test('get only the copies that fit together, and the other repair says what it waits for', async () => {
    const world = await twoRepairs(forOneCopy);
    expect([world.state.moves.size, waiting(world)]).toEqual([1, [expect.stringMatching(secondWaits)]]);
  });

  test('get both copies at once if those fit', async () => {
    expect((await twoRepairs(forOneCopy + GiB)).state.moves.size).toBe(2);
  });

  test('finish one of two copies in flight once the space no longer suffices for both', async () => {
    const world = await twoRepairs(forOneCopy + GiB, refused);
    leaveFree(world, 'n2', forOneCopy);
    await world.rest(45_000);
    expect(world.state.moves.size).toBe(1);
    for (const group of world.groups.values()) group.hinder = () => undefined;
    world.reported.clear();
    await world.rest(10_000);
    expect([world.group(1).voters.size, world.group(2).voters.size].sort()).toEqual([2, 3]);
    expect([waiting(world), world.astray()]).toEqual([[expect.stringMatching(secondWaits)], []]);
  });

  test('get one copy of a partition that needs one on each, and the other once the advised space is added', async () => {
    const world = await loaded(3, 1);
    await world.ask({ type: 'set_replicas', factor: 1 });
    await world.rest();
    const others = ['n1', 'n2', 'n3'].filter((name) => dataOn(world, name).length === 0);
    for (const name of others) world.volumes.set(name, 'shared');
    leaveFree(world, others[0]!, forOneCopy);
    const { risks } = planOf(await world.ask({ type: 'set_replicas', factor: 3 }));
    await world.rest();
    expect([world.group(1).hosts().length, waiting(world)]).toEqual([2, [expect.stringMatching(secondWaits)]]);
    expect(Object.values(missing(risks))).toEqual([missingMiB]);
    leaveFree(world, others[0]!, world.availableBytes(others[0]!) + missingMiB * MiB);
    await world.rest();
    expect([world.group(1).hosts().length, waiting(world)]).toEqual([3, []]);
  });

  test('are advised enough space, even if the memtables of each then take more', async () => {
    const world = await twoRepairs(forOneCopy);
    const [advisedMiB] = Object.values(missing(waiting(world)));
    leaveFree(world, 'n2', world.availableBytes('n2') + (advisedMiB! - 2 * 2 * memtableMiB) * MiB);
    await world.rest(10_000);
    expect([world.state.moves.size, waiting(world)]).toEqual([2, []]);
  });

  test('split a partition only if the copies of both fit', async () => {
    const world = await loaded(3, 1);
    vi.spyOn(world.levels, 'active').mockReturnValue(6);
    const split = () => world.ask({ type: 'split_partition', partition: id(1) }, true);
    for (const name of ['n2', 'n3']) leaveFree(world, name, margin + 2 * GiB);
    expect(JSON.stringify(await split())).not.toMatch(/disk space/);
    share(world, margin + 2 * GiB);
    expect(JSON.stringify(await split())).toMatch(/n2 needs \d+ MiB more free disk space to split/);
  });
});
