/** Whole nodes, of which one keeps failing or is slow. Leaders must stay off it, and off no healthy node. */
import { expect, test } from 'vitest';
import { penaltyMsMax, penaltyMsMin } from '../../../src/cluster/fitness/leader-penalties.ts';
import type { Config } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Random } from '../../tools/simulator/random.ts';
import { putBytes } from '../../tools/simulator/workload/client.ts';
import { Clients } from './clients.ts';
import { Nodes, p1 } from './world.ts';

const settledMs = 12_000;
/** A round trip is the shortest of 16 pings, and must then be long for five checks. */
const slowWithinMs = 25_000;

interface Setup {
  /** One letter for each node. */
  readonly zones?: string;
  readonly placement?: Partial<Config['placement']>;
  /** What each node adds to a round trip. The test may change it. */
  readonly delaysMs?: Record<string, number>;
}

async function start({ zones, placement, delaysMs = {} }: Setup = {}): Promise<Nodes> {
  const nodes = await Nodes.start({
    partitions: 3,
    ...(zones !== undefined && { labelsOf: (nodeId) => ({ zone: zones.charAt(Number(nodeId.slice(1)) - 1) }) }),
    distanceMs: (from, to) => ((delaysMs[from] ?? 0) + (delaysMs[to] ?? 0)) / 2,
    settings: { placement: { evenLeadersAfterMs: 2000, ...placement } },
  });
  await nodes.run(settledMs);
  return nodes;
}

const prefersN3: Setup = { zones: 'bca', placement: { leaderZones: ['a'] } };

/** The groups that the node leads, including the metadata group. */
function led(nodes: Nodes, name: string): number[] {
  const { metadata, partitions } = nodes.world.map;
  return [metadata, ...partitions].flatMap(({ id }) => (nodes.node(name).replica(id)?.leads === true ? id : []));
}

/** The verdicts of all nodes that are up. */
function verdicts(nodes: Nodes): string[] {
  const all = nodes.all.flatMap((node) => node.readings()?.unfitToLead ?? []);
  return [...new Set(all.map(({ nodeId, cause }) => `${nodeId} ${cause}`))];
}

async function freeze(nodes: Nodes, names: readonly string[], ms: number): Promise<void> {
  for (const name of names) nodes.node(name).pause();
  await nodes.run(ms);
  for (const name of names) nodes.node(name).resume();
}

/** For 2 s, the links of n3 are closed or only hold their frames. */
async function cut(nodes: Nodes, how: 'closed' | 'held'): Promise<void> {
  for (const [from, to] of [
    ['n1', 'n3'],
    ['n2', 'n3'],
    ['n3', 'n1'],
    ['n3', 'n2'],
  ] as [NodeId, NodeId][]) {
    if (how === 'closed') nodes.network.block(from, to, new Set([from, to]));
    else nodes.network.clog(from, to, 2000);
  }
  await nodes.run(2000);
  nodes.network.heal();
}

async function expectNoLeadership(nodes: Nodes, name: string, ms: number): Promise<void> {
  expect(await nodes.untilEvent(() => led(nodes, name).length > 0, ms)).toBe(false);
}

async function expectNoVerdict(nodes: Nodes, ms: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < ms; waitedMs += 1000) {
    await nodes.run(1000);
    expect(verdicts(nodes)).toEqual([]);
  }
}

const faults = {
  stalls: (nodes: Nodes) => freeze(nodes, ['n3'], 2000),
  disconnects: (nodes: Nodes) => cut(nodes, 'closed'),
};

test.for([
  ['stalls', 'preferred', prefersN3],
  ['disconnects', 'preferred', prefersN3],
  ['stalls', 'balanced', {}],
] as const)('a node that %s for 2 s in every 7 leads again only once it is well (%s)', async ([cause, , setup]) => {
  const nodes = await start(setup);
  expect(led(nodes, 'n3')).not.toEqual([]);
  for (let round = 0; round < 8; round++) {
    await faults[cause](nodes);
    await (round < 2 ? nodes.run(5000) : expectNoLeadership(nodes, 'n3', 5000));
  }
  expect(verdicts(nodes)).toEqual([`n3 ${cause}`]);
  await expectNoLeadership(nodes, 'n3', penaltyMsMin - 6000);
  await nodes.run(10_000);
  expect(verdicts(nodes)).toEqual([]);
  expect(led(nodes, 'n3')).not.toEqual([]);
});

test('a node whose links stall too briefly to close is kept off for a doubling time', async () => {
  const nodes = await start(prefersN3);
  const penaltiesMs: number[] = [];
  // Not every stall costs a leadership, because a group that gets no writes quiesces.
  for (let round = 0; round < 20 && penaltiesMs.length < 5; round++) {
    const clients = new Clients(nodes, new Random(1, 'clients'));
    clients.start();
    await nodes.run(3000);
    await cut(nodes, 'held');
    await clients.stop();
    let tookMs = 0;
    for (; led(nodes, 'n3').length < 4 && tookMs < 2 * penaltyMsMax; tookMs += 1000) await nodes.run(1000);
    if (tookMs > penaltyMsMin / 2) penaltiesMs.push(penaltyMsMin * Math.round(tookMs / penaltyMsMin));
  }
  expect(penaltiesMs).toEqual([15_000, 30_000, 60_000, 120_000, 120_000]);
});

test('a controller that stops gives the unfit node nothing, and neither does its successor', async () => {
  const nodes = await start(prefersN3);
  for (let round = 0; round < 2; round++) {
    await faults.stalls(nodes);
    await nodes.run(2000);
  }
  await nodes.run(1000);
  const controller = led(nodes, 'n1').includes(0) ? 'n1' : 'n2';
  nodes.node(controller).shutDown();
  await expectNoLeadership(nodes, 'n3', 1000);
  nodes.node(controller).start();
  await expectNoLeadership(nodes, 'n3', 8000);
});

test.for([
  ['spread', {}],
  ['together', { placement: { leaders: 'together' } }],
  ['preferred', prefersN3],
] as const)('a node that gains 400 ms gives up all its leaderships (%s)', async ([, setup]) => {
  const delaysMs: Record<string, number> = {};
  const nodes = await start({ ...setup, delaysMs });
  const slow = ['n1', 'n2', 'n3'].find((name) => led(nodes, name).includes(0))!;
  delaysMs[slow] = 400;
  await nodes.run(slowWithinMs);
  await expectNoLeadership(nodes, slow, 30_000);
  expect(verdicts(nodes)).toEqual([`${slow} slow`]);
  delaysMs[slow] = 0;
  await nodes.run(penaltyMsMin + 8000);
  expect(verdicts(nodes)).toEqual([]);
});

test('a node whose round trip exceeds the election timeout gives them up under load', async () => {
  const delaysMs: Record<string, number> = {};
  const nodes = await start({ ...prefersN3, delaysMs });
  new Clients(nodes, new Random(1, 'clients')).start();
  for (delaysMs['n3'] = 100; delaysMs['n3'] < 800; delaysMs['n3'] += 100) await nodes.run(300);
  await nodes.run(slowWithinMs);
  expect(led(nodes, 'n3')).toEqual([]);
});

test('an operator can give a slow node a leadership', async () => {
  const nodes = await start({ zones: 'aaa', delaysMs: { n3: 400 }, placement: { evenLeadersAfterMs: 0 } });
  expect(led(nodes, 'n3')).toEqual([]);
  expect((await nodes.done(nodes.move('n1', 'n3'))).outcome.type).toBe('done');
  await nodes.run(20_000);
  expect(led(nodes, 'n3')).toEqual([p1]);
});

test.for([
  ['a distant zone', { zones: 'aab', delaysMs: { n3: 400 } }],
  ['a uniformly distant cluster', { delaysMs: { n1: 150, n2: 150, n3: 150 } }],
] as const)('%s is not slow', async ([, setup]) => {
  const nodes = await start(setup);
  await expectNoVerdict(nodes, slowWithinMs);
  expect(led(nodes, 'n3')).not.toEqual([]);
});

test('rolling restarts, one crash and one long freeze are no reason for a penalty', async () => {
  const nodes = await start(prefersN3);
  for (const name of ['n1', 'n2', 'n3', 'n1', 'n2', 'n3']) {
    nodes.node(name).shutDown();
    await expectNoVerdict(nodes, 3000);
    nodes.node(name).start();
    await expectNoVerdict(nodes, 3000);
  }
  await nodes.restart('n1');
  await expectNoVerdict(nodes, settledMs);
  await freeze(nodes, ['n3'], 8000);
  await expectNoVerdict(nodes, 8000);
  expect(led(nodes, 'n3')).toHaveLength(4);
});

test.for(['at once', 'in turns'])('nodes that all stall %s are not penalized', async (order) => {
  const nodes = await start(prefersN3);
  const names = ['n1', 'n2', 'n3'];
  for (let round = 0; round < 5; round++) {
    for (const frozen of order === 'at once' ? [names] : names.map((name) => [name])) {
      await freeze(nodes, frozen, 1000);
      await expectNoVerdict(nodes, 4000);
    }
  }
});

test('a node that stalls only a little longer than its busy peers is not penalized', async () => {
  const nodes = await start(prefersN3);
  for (let round = 0; round < 5; round++) {
    await freeze(nodes, ['n1', 'n2'], 400);
    await freeze(nodes, ['n3'], 800);
    await expectNoVerdict(nodes, 4000);
  }
});

test('a node that has restarted takes up the penalty at the next incident', async () => {
  const nodes = await start(prefersN3);
  for (let round = 0; round < 8; round++) {
    await faults.stalls(nodes);
    await nodes.run(2000);
    if (round === 2) await nodes.restart('n1');
    if (round > 2) expect(nodes.node('n1').readings()?.unfitToLead).toMatchObject([{ nodeId: 'n3' }]);
    await nodes.run(3000);
  }
});

test('an unfit node leads if no other can', async () => {
  const nodes = await start({ delaysMs: { n3: 400 } });
  // Only n3 and the leader have this write, so n3 must win after the leader's crash.
  const leader = nodes.leaders()[0]!;
  const other = leader === 'n1' ? 'n2' : 'n1';
  nodes.node(other).kill();
  await new Clients(nodes, new Random(1, 'clients')).write(1);
  nodes.node(leader).kill();
  nodes.node(other).start();
  await nodes.until(() => nodes.leaders().join() === 'n3');
});

test('leaders leave both ends of a cut link, so that every replica keeps up, and return once it works', async () => {
  const nodes = await start();
  for (const [from, to] of [
    ['n1', 'n3'],
    ['n3', 'n1'],
  ] as [NodeId, NodeId][]) {
    nodes.network.block(from, to, new Set());
  }
  await nodes.run(15_000);
  expect(verdicts(nodes).toSorted()).toEqual(['n1 cut_link', 'n3 cut_link']);
  expect(led(nodes, 'n2')).toEqual([0, 1, 2, 3]);
  await expectNoLeadership(nodes, 'n1', 3 * penaltyMsMin);

  nodes.network.heal();
  await nodes.run(2 * penaltyMsMin);
  expect(verdicts(nodes)).toEqual([]);
  expect(led(nodes, 'n1')).not.toEqual([]);
});

test.each(['sends', 'receives from one follower'])(
  'a leader that %s too slowly for its writes is replaced',
  async (how) => {
    const nodes = await Nodes.start({ sockets: true });
    await nodes.lead('n1');
    const wires = how === 'sends' ? ['n1 n2', 'n1 n3'] : ['n2 n1'];
    for (const wire of wires) {
      nodes.world.sockets!.wire(...(wire.split(' ') as [NodeId, NodeId])).bytesPerSecond = 20_000;
    }
    const options = { ...nodes.world, random: new Random(1) };
    for (let round = 0; round < 300 && nodes.leaders().includes('n1'); round += 1) {
      void putBytes(options, nodes.node('n2'), Buffer.from('key'), 3000);
      await nodes.run(100);
    }
    await nodes.run(1000);
    expect([verdicts(nodes), led(nodes, 'n1').includes(p1)]).toEqual([['n1 thin_link'], false]);
  },
);
