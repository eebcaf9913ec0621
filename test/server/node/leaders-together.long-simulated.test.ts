/** Whole nodes with `placement.leaders: "together"`. Each election raises a term, so the terms count the transfers. */
import { expect, test } from 'vitest';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes } from './world.ts';

const partitions = 6;
const periodMs = 2000;
/** Includes a recheck of the balance. */
const settleMs = 7 * periodMs;
const placement = { leaders: 'together', evenLeadersAfterMs: periodMs } as const;

const start = (): Promise<Nodes> => Nodes.start({ partitions, settings: { placement } });

function leaderships(nodes: Nodes): { readonly nodeId: string; readonly term: number }[] {
  return nodes.world.map.partitions.flatMap(({ id }) =>
    nodes.all.flatMap((node) => {
      const status = node.replica(id)?.status();
      return status?.role === 'leader' ? { nodeId: node.nodeId, term: status.term } : [];
    }),
  );
}

const elections = (nodes: Nodes): number => leaderships(nodes).reduce((sum, { term }) => sum + term, 0);
const leads = (nodes: Nodes, name: string): number => leaderships(nodes).filter(({ nodeId }) => nodeId === name).length;

/** The node that leads every partition. */
function host(nodes: Nodes): string {
  const names = leaderships(nodes).map(({ nodeId }) => nodeId);
  expect(names).toEqual(Array(partitions).fill(names[0]));
  return names[0]!;
}

/** Leaders gather on the node that leads most, with one transfer for each of the others, and then stay. */
async function expectOneGathering(nodes: Nodes): Promise<void> {
  await nodes.until(() => leaderships(nodes).length === partitions);
  const most = Math.max(...nodes.all.map(({ nodeId }) => leads(nodes, nodeId)));
  const before = elections(nodes);
  await nodes.run(settleMs);
  host(nodes);
  expect(elections(nodes) - before).toBe(partitions - most);
}

test('the first elections put the leaders together, and they stay', async () => {
  const nodes = await start();
  const first = host(nodes);
  await nodes.run(settleMs);
  expect([host(nodes), elections(nodes)]).toEqual([first, partitions]);
});

test('they gather once after a crash of their node, and no restart of a follower moves them', async () => {
  const nodes = await start();
  const first = host(nodes);
  nodes.node(first).kill();
  await nodes.run(periodMs);
  // One survivor may win every election, which would leave nothing to gather.
  const survivors = nodes.all.filter(({ nodeId }) => nodeId !== first);
  for (const { id } of nodes.world.map.partitions) {
    survivors[0]!.transferLeadership(id, survivors[id <= 2 ? 0 : 1]!.nodeId, 1000);
  }
  await nodes.run(periodMs);
  expect(survivors.map(({ nodeId }) => leads(nodes, nodeId))).toEqual([2, 4]);
  nodes.node(first).start();
  await expectOneGathering(nodes);
  const [second, before] = [host(nodes), elections(nodes)];
  expect(second).toBe(survivors[1]!.nodeId);
  // One of them is the node that campaigns first at every start.
  for (const { nodeId } of nodes.all.filter((node) => node.nodeId !== second)) {
    await nodes.restart(nodeId);
    await nodes.run(settleMs);
  }
  expect([host(nodes), elections(nodes)]).toEqual([second, before]);
});

test('every write completes during a rolling restart, and they gather once after it', async () => {
  const nodes = await start();
  const clients = new Clients(nodes, new Random(1, 'clients'));
  clients.start();
  for (const node of nodes.all) {
    node.shutDown();
    await nodes.until(() => node.state() === 'down');
    await nodes.restart(node.nodeId);
    await nodes.run(periodMs / 4);
  }
  await expectOneGathering(nodes);
  await clients.stop();
});

test('they leave a node whose disk hangs, although it still leads the idle partitions', async () => {
  const nodes = await start();
  const first = host(nodes);
  nodes.hung.add(first);
  // Only this key's partition is written, so Raft moves no other leader.
  await new Clients(nodes, new Random(1, 'clients')).write(1);
  await nodes.until(() => leads(nodes, first) === partitions - 1);
  await nodes.run(settleMs);
  expect(host(nodes)).not.toBe(first);
});

test('a fourth node spreads them', async () => {
  const nodes = await start();
  nodes.addMachine('n4').start();
  const admin = nodes.node('n1').admin()!;
  const node = { nodeId: nodes.node('n4').nodeId, http: 'http://n4:1', peer: 'n4:1', labels: {}, weight: 1 };
  await nodes.done(
    admin.changeCluster({ type: 'add_node', node }, { dryRun: false, deadlineAt: admin.nowMs() + 5000 }),
  );
  await nodes.run(settleMs);
  expect(nodes.all.map(({ nodeId }) => leads(nodes, nodeId)).toSorted()).toEqual([1, 1, 2, 2]);
});
